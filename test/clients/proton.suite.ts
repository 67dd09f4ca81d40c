import { join } from 'node:path'
import { PYTHON, providePython } from './python-packages.ts'
import type { ClientSuite } from './suite.ts'

export const suite: ClientSuite = {
  name: 'python-qpid-proton',
  scenarios: ['messages', 'broker killed'],
  onLevelDb: ['settle modes', 'filters', 'nodes', 'transactions'],
  provide: (machine) =>
    providePython(machine, { packages: ['python-qpid-proton==0.40.0'], module: 'proton' }),
  command: ({ amqpPorts, scenarios }) => [
    PYTHON,
    join(import.meta.dirname, 'proton/scenarios.py'),
    amqpPorts.join(','),
    ...scenarios,
  ],
}
