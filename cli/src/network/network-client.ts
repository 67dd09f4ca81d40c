/** Asks `network-1` of a cluster on this machine. */
import { type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { type ClusterState, nodesOf } from '../cluster/state.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { type LinkRule, parseRules } from './link-rules.ts'

const ANSWER_MS = 10_000

/**
 * Answers the rules that hold afterwards. Throws LINKS_NOT_BREAKABLE when the nodes reach each other directly,
 * UNREACHABLE when `network-1` does not answer.
 */
export async function askNetwork(
  state: ClusterState,
  what: 'GET /rules' | 'PUT /rules' | 'PUT /fronts',
  body?: unknown,
): Promise<readonly LinkRule[]> {
  const [network] = nodesOf(state, 'network')
  if (network === undefined) throw notBreakable(state)
  const [method = '', path = ''] = what.split(' ')
  const url = `http://${state.host}:${network.ports['http']}${path}`
  try {
    // `fetch` refuses the ports of other protocols, and an offset may lead to one.
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, { method, agent: false, signal: AbortSignal.timeout(ANSWER_MS) }, resolve)
        .on('error', reject)
        .end(JSON.stringify(body))
    })
    const answer = await json(response)
    if (response.statusCode !== 200) throw new Error(JSON.stringify(answer))
    return parseRules(answer)
  } catch (error) {
    throw new CliError('UNREACHABLE', {
      message: `${network.name} does not do what it is asked`,
      cause: error instanceof Error ? error.message : String(error),
      hint: `robust cluster restart ${network.name}`,
      exit: exitCodes.tryAgain,
    })
  }
}

export function notBreakable({ name }: Pick<ClusterState, 'name'>): CliError {
  return new CliError('LINKS_NOT_BREAKABLE', {
    message: `the nodes of ${name} reach each other directly`,
    cause: 'links can be disturbed only where the cluster was started so',
    hint: `robust cluster down --name ${name}, then robust cluster up --name ${name} --breakable`,
    exit: exitCodes.cannotCreate,
  })
}
