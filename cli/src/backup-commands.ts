/** `robust backup ...`: the names and flags of its commands. What they do is in commands/. */
import { type Command, Option } from 'commander'
import { integer, type Wiring, withCommon, withShape } from './cluster-commands.ts'
import type { CreateOptions } from './commands/backup-create.ts'
import type { RestoreOptions } from './commands/backup-restore.ts'
import { withPlacement } from './config-commands.ts'
import type { Format } from './output.ts'

type Output = { readonly output?: Format }

export function addBackupCommands(program: Command, { act }: Wiring): void {
  const backup = program.command('backup').description('all messages and metadata in one file')
  withPlacement(withCommon(backup.command('create <file>')))
    .description('save the cluster as it is at one moment, while it serves')
    .option('--rate <MB/s>', 'read no faster, to leave room for clients', integer(1, 100_000), 100)
    .action((file: string, options: CreateOptions & Output) =>
      act(options, async (context) => {
        const { backupCreate } = await import('./commands/backup-create.ts')
        return backupCreate(context, file, options)
      }),
    )
  withShape(withCommon(backup.command('restore <file>')))
    .description('start a cluster from a backup: a new one, or in the place of an empty one')
    .addOption(
      new Option(
        '--metadata <file>',
        'start nothing: fill --storage, and write the file for placement start --restore',
      ).conflicts(['nodes', 'placement', 'data', 'portOffset', 'preset', 'breakable', 'set']),
    )
    .option(
      '--rate <MB/s>',
      'write no faster, to leave room for others on this machine',
      integer(1, 100_000),
    )
    .action((file: string, options: RestoreOptions & Output) =>
      act(options, async (context) => {
        const { backupRestore } = await import('./commands/backup-restore.ts')
        return backupRestore(context, file, options)
      }),
    )
}
