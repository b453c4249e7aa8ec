/** The thread of a node's console. console.ts starts it. */

import { parentPort, workerData } from 'node:worker_threads'
import { startConsole } from '../../console/start.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { readClusterKey } from '../../platform/keys/cluster-key.ts'
import { trackSockets } from '../../platform/net/libzmq/open.ts'
import { startFailure } from '../../platform/process/ending.ts'
import { avoidFormerPeers } from '../../platform/process/former-peers.ts'
import { fitGarbageToContainer } from '../../platform/process/garbage.ts'
import type { ConsoleThreadData, FromConsoleThread, ToConsoleThread } from './console.ts'
import { createRoles } from './roles.ts'
import { shareCluster } from './shared-cluster.ts'

const post = (message: FromConsoleThread): void => parentPort!.postMessage(message)

function fatal(message: string): never {
  post({ type: 'fatal', message })
  // This ends only the thread.
  process.exit(1)
}

const { env, hasEnded } = workerData as ConsoleThreadData
const closeSockets = trackSockets()
process.on('exit', () => {
  closeSockets()
  Atomics.store(hasEnded, 0, 1)
  Atomics.notify(hasEnded, 0)
})
fitGarbageToContainer()
const config = loadConfig(env)
// The main thread has the same addresses, and logs those of foreign clusters.
shareCluster(config.refUrl, () => {})
avoidFormerPeers(config)
const roles = createRoles(config, readClusterKey(config.keysDir), {
  onRecord: (role, line) => post({ type: 'record', role, line }),
  onHealth: (role, ready) => post({ type: 'health', role, ready }),
  fatal,
})

async function start(): Promise<void> {
  try {
    await startConsole(await roles.open('console'), true)
  } catch (error) {
    const line = startFailure(error)
    if (line === null) throw error
    fatal(line)
  }
}

parentPort!.on('message', async (message: ToConsoleThread) => {
  if (message === 'exit') process.exit()
  await (message === 'start' ? start() : roles.stop('console'))
  post({ type: message === 'start' ? 'started' : 'stopped' })
})
