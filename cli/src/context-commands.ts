/** `robust context ...` and `robust cluster token ...`: clusters on several machines. What they do is in commands/. */
import { type Command, Option } from 'commander'
import { duration, type Wiring, withCommon, withOutput } from './cluster-commands.ts'
import type { AddContextOptions } from './commands/context.ts'
import type { TokenOptions } from './commands/token.ts'
import { withPlacement } from './config-commands.ts'
import type { Format } from './output.ts'

interface Output {
  readonly output?: Format
}

const HOUR_MS = 3_600_000

export function addContextCommands(program: Command, { act }: Wiring): void {
  const context = program.command('context').description('clusters that commands can mean')
  withOutput(context.command('add'))
    .description('a cluster of other machines; it becomes the current one')
    .argument('<name>', 'for this machine')
    .argument('[addresses]', 'HOST:PORT[,...] of its Placement Center (those in the token)')
    .option('--certificates <dir>', "an operator's, with tls.crt, tls.key and ca.crt")
    .option('--join <token>', 'of robust cluster token create --role operator')
    .option('--storage <url>', 'told to brokers that join')
    .action((name: string, addresses: string | undefined, options: AddContextOptions & Output) =>
      act(options, async (given) => {
        const { addContext } = await import('./commands/context.ts')
        return addContext(given, { name, addresses }, options)
      }),
    )
  withOutput(context.command('use'))
    .description('make it the current cluster')
    .argument('<name>')
    .action((name: string, options: Output) =>
      act(options, async (given) =>
        (await import('./commands/context.ts')).useContext(given, name),
      ),
    )
  withOutput(context.command('list'))
    .description('all, and which is the current one')
    .action((options: Output) =>
      act(options, async (given) => (await import('./commands/context.ts')).listContexts(given)),
    )
  withOutput(context.command('delete'))
    .description('forget a cluster of other machines')
    .argument('<name>')
    .action((name: string, options: Output) =>
      act(options, async (given) =>
        (await import('./commands/context.ts')).removeContext(given, name),
      ),
    )
}

export function addTokenCommands(cluster: Command, { act }: Wiring): void {
  const token = cluster.command('token').description('invitations for processes of other machines')
  withPlacement(withCommon(token.command('create')))
    .description('print a token by which one process joins, once')
    .addOption(
      new Option('--role <role>', 'what it may be')
        .choices(['placement', 'storage', 'broker', 'operator'])
        .default('broker'),
    )
    .option('--ttl <time>', '30m, 1h: how long it is good for', duration, HOUR_MS)
    .option('--node <name>', 'for the node of this name only')
    .option('--storage <url>', 'told to the broker (that of the cluster, where it is known)')
    .action((options: TokenOptions & Output) =>
      act(options, async (context) => {
        const { createToken } = await import('./commands/token.ts')
        return createToken(context, options)
      }),
    )
}
