/** A second broker beside that of the launcher, and faults that kill or pause one of the two. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { testKeysDir } from '../../test/support/cluster/keys.ts'
import { freePorts } from '../../test/support/cluster/ports.ts'
import { type Fault, seconds } from '../fault.ts'
import { supervise } from './supervised.ts'

export type SecondBroker = {
  url: string
  backUrl: string
  killEither: Fault
  pauseEither: Fault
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
  const pauseEither: Fault = {
    kind: 'pause a broker',
    tools: [],
    scope: 'infrastructure',
    async strike({ cluster }, _, chance) {
      const [name, ms] = [chance.pick(['broker', 'broker-2']), chance.between(200, 5000)]
      const fired = name === 'broker' ? await cluster.isReady(name) : signal('SIGSTOP')
      if (fired && name === 'broker') cluster.kill(name, 'SIGSTOP')
      await sleep(ms)
      if (name === 'broker-2') signal('SIGCONT')
      else if (fired) cluster.kill(name, 'SIGCONT')
      return { what: `${name} for ${seconds(ms)}`, fired }
    },
  }
  const [url, backUrl] = [`tcp://127.0.0.1:${front}`, `tcp://127.0.0.1:${back}`]
  return { url, backUrl, killEither, pauseEither, failures, stop }
}
