/** Faults of a server's process, network and clock. */
import { setTimeout as sleep } from 'node:timers/promises'
import { between, type Direction } from '../test/support/hostile/network.ts'
import { waitFor } from '../test/support/wait.ts'
import type { Chance } from './chance.ts'
import { type Fault, READY_LIMIT_MS, type Struck, seconds } from './fault.ts'

const HOUR_S = 3600

const kill: Fault = {
  kind: 'kill',
  tools: [],
  scope: 'server',
  async strike({ cluster }, target) {
    cluster.kill(target)
    return { what: target, fired: true }
  },
}

/** Waits until the server is back, so that the next fault may hit any server, not only the one that is still away. */
export const killAndWait: Fault = {
  kind: 'kill a server',
  tools: [],
  scope: 'server',
  async strike({ cluster }, target) {
    const starts = cluster.starts(target)
    cluster.kill(target)
    const isBack = async (): Promise<boolean> => cluster.starts(target) > starts && (await cluster.isReady(target))
    await waitFor(isBack, `${target} to be ready again`, READY_LIMIT_MS)
    return { what: target, fired: true }
  },
}

const down: Fault = {
  kind: 'down',
  tools: [],
  scope: 'server',
  async strike({ takeDown, bringUp }, target, chance) {
    const ms = chance.between(500, 6000)
    await takeDown(target)
    await sleep(ms)
    bringUp(target)
    return { what: `${target} for ${seconds(ms)}`, fired: true }
  },
}

const pause: Fault = {
  kind: 'pause',
  tools: [],
  scope: 'server',
  async strike({ cluster }, target, chance) {
    const ms = chance.between(200, 8000)
    cluster.kill(target, 'SIGSTOP')
    await sleep(ms)
    cluster.kill(target, 'SIGCONT')
    return { what: `${target} for ${seconds(ms)}`, fired: true }
  },
}

/** Cuts network links of a server; `choose` selects the directions when the fault happens. */
const cut = (kind: string, choose: (target: string, others: string[], chance: Chance) => Direction[]): Fault => ({
  kind,
  tools: ['proc'],
  scope: 'server',
  async strike({ network, names }, target, chance): Promise<Struck> {
    const others = names.filter((name) => name !== target)
    const directions = choose(target, others, chance)
    const ms = chance.between(500, 8000)
    const before = network.held()
    network.cut(directions)
    await sleep(ms)
    network.mend(directions)
    const pairs = directions.map(({ from, to }) => `${from} > ${to}`).join(', ')
    return { what: `${pairs} for ${seconds(ms)}`, fired: network.held() > before }
  },
})

const clockJump: Fault = {
  kind: 'clock jump',
  tools: ['faketime'],
  scope: 'server',
  async strike({ clocks }, target, chance) {
    const hours = chance.pick([-1, 1])
    const ms = chance.between(2000, 5000)
    clocks.set(target, hours * HOUR_S)
    await sleep(ms)
    clocks.set(target, 0)
    return { what: `${target} by ${hours} h for ${seconds(ms)}`, fired: true }
  },
}

export const SERVER_FAULTS: readonly Fault[] = [
  kill,
  down,
  pause,
  cut('isolate', (target, others) => between(target, others)),
  cut('cut one way', (target, others, chance) =>
    chance.pick([others.map((to) => ({ from: target, to })), others.map((from) => ({ from, to: target }))]),
  ),
  cut('cut a link', (target, others, chance) => between(target, [chance.pick(others)])),
  clockJump,
]
