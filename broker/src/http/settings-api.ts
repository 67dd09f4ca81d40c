/** Settings of the whole cluster, with where each value comes from, and who changed it. */
import type { SettingState } from '@robust/console'
import {
  isSettingName,
  refusalOfSetting,
  SETTINGS,
  type SettingName,
  type SettingSchema,
  shownSetting,
} from '@robust/proto'
import type { FastifyInstance } from 'fastify'
import { type Asked, described } from './described.ts'
import { actorOf } from './gate.ts'
import type { ConsolePort } from './ports.ts'
import { ProblemError } from './problem.ts'
import { namedBy } from './schemas.ts'

const tag = 'settings'
const params = namedBy('name', 'The setting')

export function registerSettings(app: FastifyInstance, port: ConsolePort): void {
  app.get(
    '/settings',
    described({ tag, summary: 'Settings that can be changed at run time', answer: 'Settings' }),
    async () => ({ items: Object.keys(SETTINGS).map((name) => stateOf(port, settingOf(name))) }),
  )
  app.get<Asked>(
    '/settings/:name/history',
    described({
      tag,
      summary: 'Values that a setting had, and who set them',
      answer: 'SettingHistory',
      more: { params },
    }),
    async ({ params: { name = '' } }) => {
      const versions = await port.history(settingOf(name))
      return {
        items: versions.toReversed().map(({ version, timeMs, value, by }) => ({
          version,
          timeMs,
          value: value === undefined ? null : shownSetting(JSON.parse(value)),
          by,
        })),
      }
    },
  )
  const body = { type: 'object', required: ['value'], properties: { value: {} } } as const
  app.put<{ Params: { name: string }; Body: { value: unknown } }>(
    '/settings/:name',
    described({ tag, summary: 'Sets it for the whole cluster', more: { params, body } }),
    async (request, reply) => {
      const name = settingOf(request.params.name)
      const { value } = request.body
      const refusal = refusalOfSetting(name, value)
      if (refusal !== undefined) throw new ProblemError('bad-request', refusal)
      if (typeof value === 'string' && /:\*{3}@|=\*{3}(&|$)/.test(value))
        throw new ProblemError('bad-request', '*** hides a secret: write the secret in its place')
      await port.change([{ kind: 'setting', name, value }], actorOf(request))
      return reply.code(204).send()
    },
  )
  app.delete<Asked>(
    '/settings/:name',
    described({ tag, summary: 'Its default holds again', more: { params } }),
    async (request, reply) => {
      const name = settingOf(request.params['name'] ?? '')
      await port.change([{ kind: 'setting', name, value: undefined }], actorOf(request))
      return reply.code(204).send()
    },
  )
}

function settingOf(name: string): SettingName {
  if (isSettingName(name)) return name
  throw new ProblemError('not-found', `there is no setting ${name}`)
}

function stateOf({ resources, flags }: ConsolePort, name: SettingName): SettingState {
  const schema: SettingSchema = SETTINGS[name]
  const { type, description, role } = schema
  const stored = resources.get('setting', '', name)?.value
  const flag = flags[name]
  const fallback = flag === undefined ? schema.default : shownSetting(JSON.parse(flag))
  const value = stored === undefined ? fallback : shownSetting(JSON.parse(stored))
  return {
    name,
    description,
    value,
    fallback,
    origin: stored !== undefined ? 'cluster' : flag !== undefined ? 'flag' : 'default',
    unit: 'unit' in schema ? (schema.unit ?? '') : '',
    role,
    type,
    choices: schema.type === 'choice' ? schema.choices : [],
  }
}
