/** A second broker beside that of the launcher, and a fault that kills one of the two. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { testKeysDir } from '../../test/support/keys.ts'
import { freePorts } from '../../test/support/ports.ts'
import type { Fault } from '../fault.ts'
import { supervise } from './supervised.ts'

export type SecondBroker = {
  url: string
  backUrl: string
  killEither: Fault
  failures: string[]
  stop(): Promise<void>
}

const PROGRAM = join(import.meta.dirname, '..', '..', 'src', 'broker', 'main.js')

export async function startSecondBroker(): Promise<SecondBroker> {
  const [front, back] = await freePorts(2)
  const env = { BROKER_PORT: String(front), BROKER_BACK_PORT: String(back), HEALTH_PORT: '0', KEYS_DIR: testKeysDir() }
  const failures: string[] = []
  const { signal, stop } = supervise(
    'broker-2',
    // It ends when the channel to this process closes, and Ctrl-C does not reach it.
    () => spawn(process.execPath, [PROGRAM], { env, detached: true, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] }),
    (what) => failures.push(what),
  )
  const killEither: Fault = {
    kind: 'kill a broker',
    tools: [],
    scope: 'infrastructure',
    async strike({ cluster }, _, chance) {
      if (chance.next() < 0.5) return { what: 'broker-2', fired: signal('SIGKILL') }
      const fired = await cluster.isReady('broker')
      if (fired) cluster.kill('broker')
      return { what: 'broker', fired }
    },
  }
  return { url: `tcp://127.0.0.1:${front}`, backUrl: `tcp://127.0.0.1:${back}`, killEither, failures, stop }
}
