/**
 * The process of a temporary cluster: the roles of a node, without its console.
 * Its parent (launcher/temporary/cluster.ts) names the folder in DATA_DIR, and runs it there.
 */

import { StartError } from '../../platform/base/start-error.ts'
import { loadConfig, VARIABLE_NAMES } from '../../platform/config/config.ts'
import { makeClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { createLogger, createLogStream } from '../../platform/logger/logger.ts'
import { endOnErrors, stopOnRequest } from '../../platform/process/ending.ts'
import { STOP_LIMIT_MS } from '../../platform/process/stop-limits.ts'
import { tuneV8 } from '../../platform/process/v8.ts'
import { type Addresses, LISTENER_VARIABLE } from '../launcher/temporary/cluster.ts'
import { removeFolder } from '../launcher/temporary/folder.ts'
import { startCore } from '../node/core.ts'
import { createRoles, type NodeRole } from '../node/roles.ts'

const folder = process.env.DATA_DIR
if (folder === undefined || process.send === undefined) throw new Error('only startCluster() may run this program')
// Only the parent's end makes this necessary. Otherwise the parent removes the folder.
process.on('exit', () => removeFolder(folder))

for (const name of [...VARIABLE_NAMES, 'COMPOSE_DATA_DIR']) delete process.env[name]
Object.assign(process.env, {
  DATA_DIR: folder,
  REPLICAS: '1',
  SERVER_NAME: 'server-1',
  PEER_PORT: '0',
  HEALTH_PORT: '0',
  LOG_LEVEL: 'warn',
  LOG_FORMAT: 'json',
})

tuneV8()
const config = loadConfig()
const stream = createLogStream(config)
const logger = createLogger(config, 'node', stream)
const fail = endOnErrors('the temporary cluster', logger)
// Nothing needs to be saved.
stopOnRequest(logger, STOP_LIMIT_MS, async () => true)
makeClusterKey(config.keysDir)

const hasListener = process.env[LISTENER_VARIABLE] === '1'
const awaited = new Set<NodeRole | 'publisher'>(['ref', 'broker', 'proxy', 'server', 'publisher'])
if (hasListener) awaited.add('listener')
let addresses: Addresses

function note(part: NodeRole | 'publisher', isReady: boolean): void {
  // Errors are ignored: if the parent is gone, this process ends anyway.
  if (isReady && awaited.delete(part) && awaited.size === 0) process.send!(addresses, undefined, undefined, () => {})
}

// The system chooses each port when it is bound, so two clusters cannot get the same one.
const ports = { brokerPort: 0, brokerBackPort: 0, proxyInPort: 0, proxyOutPort: 0, refPort: 0, amqpPort: 0 }
const roles = createRoles(
  { ...config, ...ports, managementPort: null, prometheus: { ...config.prometheus, port: null } },
  readClusterKey(config.keysDir),
  {
    onRecord: (_, line) => stream.write(line),
    onHealth: note,
    fatal: (message) => fail(new StartError(message)),
  },
)

async function start(): Promise<void> {
  const server = await startCore(roles, {
    hasRef: true,
    onPublishers: (count) => note('publisher', count > 0),
    onBound(bound) {
      addresses = { broker: bound.brokerUrls[0]!, proxy: bound.proxyOutUrls[0]! }
      return bound
    },
  })
  if (!hasListener) return
  const { startListener } = await import('../../amqp/listener/start.ts')
  await startListener(await roles.open('listener', { brokerUrls: [addresses.broker] }), {
    ownServer: () => server,
    onBound(url) {
      addresses.listener = url
    },
  })
}
start().catch(fail)
