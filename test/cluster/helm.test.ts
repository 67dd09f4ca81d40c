// Helm renders the chart; Kubernetes' schemas judge the objects, and each role's own parser judges its flags.
import { spawnSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { parseBrokerConfig } from '@robust/broker'
import { parsePlacementConfig } from '@robust/placement'
import { parseStorageConfig } from '@robust/storage-adapters'
import { type IStatefulSet, StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1/NetworkPolicy'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget'
import { Service } from 'kubernetes-models/v1/Service'
import { describe, expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'

const ROOT = resolve(import.meta.dirname, '../..')
const CHART = join(ROOT, 'deploy/helm/robust')
const MODELS = { StatefulSet, NetworkPolicy, PodDisruptionBudget, Service }

/** Debian has no Helm, so it comes from conda-forge where micromamba is at hand. */
function findHelm(): string | undefined {
  const folder = join(ROOT, '.cache/helm')
  const find = () =>
    ['helm', join(folder, 'bin/helm')].find((path) => spawnSync(path, ['version']).status === 0)
  if (find() === undefined) {
    const install = ['create', '-y', '-p', folder, '-c', 'conda-forge', 'kubernetes-helm']
    spawnSync('micromamba', install, { stdio: 'ignore', timeout: 300_000 })
  }
  return find()
}

const helm = findHelm()
if (helm === undefined && process.env['CI'] === 'true')
  throw new Error('MISSING: helm, or micromamba to install it')
if (helm === undefined)
  process.stderr.write('[helm] SKIPPED, the chart is not tested: install helm\n')

function run(...args: string[]): string {
  const ran = spawnSync(helm ?? '', [...args, CHART, '--set', 'image=example/robust:1'])
  expect(ran.status, `${ran.stdout}${ran.stderr}`).toBe(0)
  return ran.stdout.toString()
}

/** Returns the flags that the first pod of each role is started with. */
function render(...values: string[]): Readonly<Record<string, string[]>> {
  const text = run('template', 'mq', '--namespace=shop', ...values.map((one) => `--set=${one}`))
  const objects = parseAllDocuments(text).map((document) => document.toJS())
  for (const object of objects) new MODELS[object.kind as keyof typeof MODELS](object).validate()
  const sets: IStatefulSet[] = objects.filter(({ kind }) => kind === 'StatefulSet')
  const roles = sets.map(({ metadata, spec }) => {
    const [role, , ...flags] = spec?.template.spec?.containers[0]?.args ?? []
    return [role, flags.map((flag) => flag.replace('$(POD)', `${metadata?.name}-0`))]
  })
  return Object.fromEntries(roles)
}

describe.skipIf(helm === undefined)('the Helm chart', () => {
  test('passes the linter', () => expect(run('lint', '--strict')).toContain('0 chart(s) failed'))

  test('tells every node where the others are', () => {
    const { placement = [], storage = [], broker = [] } = render()
    const { members, nodeId } = parsePlacementConfig(placement)
    expect(members).toHaveLength(3)
    expect(members[0]).toEqual({ id: nodeId, address: 'mq-placement-0.mq-nodes.shop.svc:1228' })
    expect(parseBrokerConfig(broker)).toMatchObject({
      placement: members.map(({ address }) => address),
      storageUrl: `robust://mq-storage-0.mq-nodes.shop.svc:${parseStorageConfig(storage).port}`,
      advertiseHost: 'mq-broker-0.mq-nodes.shop.svc',
    })
  })

  test('probes brokers over TLS when they speak it', () => {
    expect(run('template', 'mq', '--set=broker.args={--http-tls}').match(/HTTPS/g)).toHaveLength(3)
  })

  test('takes Redis for the storage node, and mutual TLS', () => {
    const { storage, broker = [] } = render(
      'storage.url=redis://redis:6379',
      'internalTls=true',
      'broker.secrets={redis}',
      'broker.ports.sqs=null',
    )
    expect(storage).toBeUndefined()
    expect(parseBrokerConfig(broker)).toMatchObject({
      storageUrl: 'redis://redis:6379',
      internalTls: { directory: '/tls/mq-broker-0', isPlainAllowed: false },
      ports: { sqs: undefined },
    })
  })
})
