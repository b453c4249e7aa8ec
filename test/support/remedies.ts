/**
 * All advice that `advice.ts` finds, and how `e2e/nodes/remedies` performs it. Advice that is missing here fails that
 * test and `unit/advice`. Before you add some, make sure that it is true for a single node, which has the only copy.
 */
import type { Advice } from './advice.ts'

/**
 * Commands for a running cluster, with the words that follow them, in the order in which they run. A person applies
 * the ones that delete to things that are not wanted, so these lines do too. `{folder}` is a temporary one.
 */
export const COMMANDS: Readonly<Record<string, string>> = {
  'compasso version': '',
  'compasso status': '',
  'compasso doctor': '',
  'compasso clocks': '',
  'compasso top': '--once',
  'compasso storage': '',
  'compasso verify': '',
  'compasso damage': '',
  'compasso damage --acknowledge': '',
  'compasso logs': 'export {folder}/all.csv',
  'compasso monitoring-token': '',
  'compasso keys add': 'ana --out {folder}/ana.key',
  'compasso keys remove': 'ana',
  'compasso password': 'ana --operator',
  'compasso password --operator': 'ana',
  'compasso amqp': 'connections',
  'compasso amqp connections': '',
  'compasso amqp consumers': '',
  'compasso amqp exchanges': '',
  'compasso amqp bindings': '',
  'compasso amqp dropped': '',
  'compasso amqp policies': '',
  'compasso amqp check': '{folder}/definitions.json',
  'compasso amqp close': '{connection}',
  'compasso call': 'channel channel=unused',
  'compasso erase': '--channel unused --yes',
  'compasso erase --status': '{erasure}',
  'compasso erase --user': 'ana --yes',
  'compasso queues': '',
  'compasso schedules': '',
  'compasso queue': 'jobs mail',
  'compasso queue jobs': 'mail',
  'compasso queue set': 'spare',
  'compasso queue dead': 'spare',
  'compasso queue retry': 'spare --dead',
  'compasso queue drop': 'spare {job}',
  'compasso queue purge': 'spare --yes',
  'compasso schedule set': 'tick spare --every 1h',
  'compasso schedule resume': 'tick --channel spare',
  'compasso schedule delete': 'tick --channel spare',
  'compasso queue convert': 'spare',
  'compasso queue delete': 'spare --yes',
  'compasso keep': 'mail --size 1kB --yes',
  'compasso keep --fallback': '7d --yes',
  'compasso keep --confirm-time': '--yes',
  'compasso backup': '{folder}/backup',
  'compasso backup --tar': '{folder}/backup.tar',
}

/** The subtests that cause a fault, and follow what is printed. */
export type Scene =
  | 'stopped'
  | 'launcher'
  | 'ref'
  | 'lost node'
  | 'new key'
  | 'restore'
  | 'grown'
  | 'salvage'
  | 'second cluster'
  | 'stray files'
  | 'peers gone'
  | 'wrong folder'
  | 'foreign folder'

/** Why no scene performs some advice. */
type Excuse = { not: string }

const NO_DATA = { not: "it concerns a backup's folder or a folder without data" }
const NEEDS_PEERS = { not: 'only a server that hears other servers, or their ref, says it' }
const NEEDS_LOG = { not: 'it needs an external log; e2e/engines/new-log performs it' }
const NEEDS_DOCKER = { not: 'it acts on containers, and keeps their volumes; the suite docker does that' }
const NO_ADVICE = { not: 'the text describes a command, and advises nothing' }

/**
 * Advice that starts, moves or deletes something. Whether it is true depends on the occasion, so each file that gives
 * it is listed. `*` stands for every file.
 */
export const REMEDIES: Readonly<Record<string, Readonly<Record<string, Scene | Excuse>>>> = {
  start: {
    'src/cli/cluster/starting.ts': 'stopped',
    'src/cli/commands/doctor/cluster.ts': 'stopped',
    'src/run/launcher/node-folder.ts': 'launcher',
    'src/run/node/folder.ts': 'grown',
    'src/cli/cluster/down.ts': { not: 'it is given only beside a container, or running processes that are no node' },
    'src/cli/commands/doctor/listeners.ts': { not: 'it is given only beside running processes that are no node' },
    'src/cli/commands/doctor/machine.ts': NO_ADVICE,
    'src/run/launcher/main.ts': NO_ADVICE,
    'src/run/launcher/start.ts': NO_ADVICE,
    'src/platform/base/installation.ts': NO_ADVICE,
  },
  'compasso start': { 'src/platform/base/installation.ts': 'launcher' },
  'compasso start --servers': { 'src/run/launcher/start.ts': 'grown' },
  'compasso node': { 'src/run/launcher/start.ts': 'stopped', 'src/run/node/main.ts': NO_ADVICE },
  'compasso node --peers': { 'src/platform/process/peers-note.ts': 'launcher' },
  'compasso restore': { 'src/server/ref/restored.ts': 'restore' },
  'compasso keys retire': {
    'src/maintenance/backup/keys.ts': 'new key',
    'src/run/node/key.ts': 'new key',
    'src/rabbitmq/settings/cluster.ts': 'new key',
    'src/platform/keys/cluster-key.ts': 'new key',
  },
  'compasso forget': {
    'src/cli/commands/doctor/cluster.ts': 'lost node',
    'src/ref/ref.ts': 'lost node',
    'src/services/caps.ts': 'lost node',
    'src/upgrade/gate.ts': { not: 'it needs the data of old nodes; e2e/operating/gate performs it' },
  },
  'compasso salvage': { '*': 'salvage' },
  'compasso new-log': { 'src/server/server.ts': NEEDS_LOG },
  'compasso reset': { 'src/rabbitmq/rabbitmqctl/choose.ts': { not: 'the operator has asked to delete everything' } },
  'compasso keys lost': { '*': { not: 'it needs ACCESS=keys and a lost key; e2e/backup/secret performs it' } },
  'compasso work': { '*': NO_ADVICE },
  'compasso serve': { '*': { not: "it runs a program of the user's until it is stopped" } },
  'another folder': {
    'scripts/container/data-folder.mjs': NEEDS_DOCKER,
    'src/cli/commands/doctor/cluster.ts': 'lost node',
    'src/maintenance/backup/restore.ts': 'restore',
    'src/maintenance/backup/continues.ts': 'wrong folder',
    'src/maintenance/backup/folder.ts': 'wrong folder',
    'src/maintenance/backup/keys.ts': NO_DATA,
    'src/maintenance/backup/take.ts': 'wrong folder',
    'src/cli/commands/doctor/machine.ts': NO_DATA,
    'src/platform/keys/cluster-key.ts': 'wrong folder',
    'src/run/launcher/checks.ts': 'second cluster',
    'src/rabbitmq/settings/read.ts': NO_ADVICE,
    'src/rabbitmq/settings/take.ts': NO_ADVICE,
    'src/maintenance/salvage/salvage.ts': { not: 'it leads to the folder with the data, or to a copy of it' },
    'src/run/node/foreign-peers.ts': 'foreign folder',
    'src/protocol/restored.ts': NEEDS_PEERS,
  },
  'move away': {
    'src/run/node/folder.ts': 'ref',
    'src/ref/state-file.ts': 'ref',
    'src/maintenance/backup/restore.ts': 'restore',
    'src/protocol/restored.ts': 'restore',
    'src/server/ref/restored.ts': 'restore',
    // A single node is told to salvage instead.
    'src/store/directory/damage-tracker.ts': 'restore',
    'src/maintenance/backup/keys.ts': 'wrong folder',
    'src/cli/commands/doctor/files.ts': 'stray files',
    'src/cli/commands/doctor/machine.ts': 'stray files',
    'src/maintenance/salvage/salvage.ts': 'salvage',
    'src/core/acks.ts': NEEDS_PEERS,
    'src/core/ref/restoring.ts': NEEDS_PEERS,
    'src/core/ref/trust.ts': 'foreign folder',
    'src/protocol/advice.ts': 'foreign folder',
    'src/maintenance/new-log/decide.ts': NEEDS_LOG,
    'src/maintenance/new-log/ends.ts': NEEDS_LOG,
    'src/maintenance/new-log/survey.ts': NEEDS_LOG,
    'src/server/log-engine/directory.ts': NEEDS_LOG,
    'src/server/server.ts': NEEDS_LOG,
  },
  delete: {
    'src/cli/commands/doctor/storage.ts': { not: 'it needs a lost write; e2e/salvage/last-write performs it' },
    'src/rabbitmq/rabbitmqadmin/requests.ts': { not: 'it is the name of a command' },
    'src/platform/disk/lock.ts': { not: 'it needs two mounts of a folder; e2e/faults/shared-folder performs it' },
    'src/platform/process/peers-note.ts': 'peers gone',
    'src/server/ref/restored.ts': 'stray files',
  },
  'sudo chown': { 'src/cli/commands/doctor/machine.ts': { not: 'it needs root and a second user' } },
  'sudo install': { 'src/cli/commands/doctor/machine.ts': NO_DATA },
  'docker run': {
    'src/platform/base/installation.ts': { not: 'it needs Docker; docker/one-node pastes the line that salvages' },
  },
  'docker compose down': { 'src/ref/directory.ts': NEEDS_DOCKER, 'src/platform/base/installation.ts': NEEDS_DOCKER },
  ...Object.fromEntries(
    [
      ...[
        'docker start',
        'docker stop',
        'docker inspect',
        'docker exec',
        'docker logs',
        'docker unpause',
        'kubectl apply',
        'kubectl debug',
        'kubectl exec',
      ],
      ...['', ' exec', ' logs', ' ps', ' run', ' start', ' up'].map((verb) => `docker compose${verb}`),
    ].map((advice) => [advice, { '*': NEEDS_DOCKER }]),
  ),
}

export const unknownAmong = (found: readonly Advice[]): string[] =>
  found
    .filter(({ advice, file }) => !(advice in COMMANDS || (REMEDIES[advice]?.[file] ?? REMEDIES[advice]?.['*'])))
    .map(({ advice, file }) => `${file} advises "${advice}"; say in test/support/remedies.ts how it is performed`)
