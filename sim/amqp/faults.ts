/** What goes wrong in a run. Each fault is over when its promise resolves; a wrong clock may stay. */
import { setTimeout as sleep } from 'node:timers/promises'
import { NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import type { VirtualSocket } from '../virtual/network.ts'
import type { Process } from '../virtual/scheduler.ts'
import { installSnapshot } from './cluster/compaction.ts'
import type { Stage } from './stage.ts'

type Fault = (stage: Stage, ms: number) => unknown

const HOUR_MS = 3_600_000

const anyServer = ({ cluster, random }: Stage): Process => random.pick(cluster.servers).process
const anyListener = ({ cluster, random }: Stage): Process => (cluster.active ?? random.pick(cluster.listeners)).process
const anyNative = ({ natives, random }: Stage): Process | undefined => random.pick([...natives.keys()])
const anyBroker = ({ cluster: { brokers }, random }: Stage): Process =>
  brokers.length === 1 ? brokers[0]! : random.pick([brokers[0]!, ...brokers])

/** One direction of the connections between a broker and another process. */
function linkTo(stage: Stage, other: Process): VirtualSocket[] {
  const [{ network }, { random }, broker] = [stage.cluster, stage, anyBroker(stage)]
  return random.chance(0.6) ? network.between(broker, other) : network.between(other, broker)
}

async function restartListener({ cluster }: Stage, victim: Process, ms: number): Promise<void> {
  do await sleep(ms)
  while (!victim.isDead)
  const index = cluster.listeners.findIndex(({ process }) => process === victim)
  if (index !== -1) cluster.startListener(index)
}

async function fillDisks({ cluster, ledger }: Stage, ms: number): Promise<void> {
  ledger.count('disks are full')
  cluster.note('the disks are full')
  for (const server of cluster.servers) server.setDisk('full')
  await sleep(1000 + ms)
  for (const server of cluster.servers) server.setDisk('room')
}

/** Only its clients reach a listener, for about as long as it keeps them. */
function cutOffListener({ cluster, random, ledger }: Stage, ms: number): Promise<void> {
  const listeners = cluster.listeners.map(({ process }) => process)
  const victim = random.pick(listeners)
  ledger.count('listener is cut off')
  ledger.noteCutOff(cluster.listeners[listeners.indexOf(victim)]!.port, 10_000 + ms)
  cluster.note(`${victim.name} is cut off`)
  cluster.network.separate([victim], [...cluster.brokers, ...listeners.filter((one) => one !== victim)], 10_000 + ms)
  return sleep(10_000 + ms)
}

export const FAULTS: Readonly<Record<string, Fault>> = {
  /** A third of the stalls concern only producers. */
  'log stalls': (stage, ms) => (Math.floor(ms) % 3 === 0 ? fillDisks(stage, ms) : stage.cluster.log.stall(ms)),
  'server falls behind': (stage, ms) => stage.cluster.log.holdBack(anyServer(stage), ms),
  'server is paused': (stage, ms) => anyServer(stage).pause(ms),
  'server installs a snapshot': ({ cluster, random }) => installSnapshot(random.pick(cluster.servers)),
  'link to a server stalls': (stage, ms) => linkTo(stage, anyServer(stage)).map((socket) => socket.stall(ms)),
  /** The broker repeats it on another server, so the first copy comes when the listener has gone on. */
  async 'write of a listener is late'(stage, ms) {
    const [{ network, brokers, servers }, service] = [
      stage.cluster,
      stage.random.pick(['queue.take', 'queue.take', '.delete']),
    ]
    let isSent = false
    network.onSend = (socket, bytes) => {
      isSent ||= bytes.includes(service)
      if (!isSent || !brokers.includes(socket.owner) || !servers.some(({ process }) => process === socket.peer!.owner))
        return
      socket.stall(1000 + ms)
      network.onSend = null
    }
    await sleep(1500)
    network.onSend = null
    await sleep(1000 + ms)
  },
  'link to a server breaks'(stage, ms) {
    const { process, leave } = stage.random.pick(stage.cluster.servers)
    if (!stage.cluster.brokers.includes(process)) return linkTo(stage, process).map((socket) => socket.reset())
    stage.ledger.count('direct connection closes')
    return leave(ms)
  },
  /** A quarter of these stalls concern all its links. */
  'link to a listener stalls': (stage, ms) =>
    Math.floor(ms) % 4 === 0
      ? cutOffListener(stage, ms)
      : linkTo(stage, anyListener(stage)).map((socket) => socket.stall(ms)),
  'link to a listener breaks': (stage) => linkTo(stage, anyListener(stage)).map((socket) => socket.reset()),
  'broker is paused': (stage, ms) => anyBroker(stage).pause(ms),
  async 'broker is killed'(stage, ms) {
    const { brokers, listeners, servers, network } = stage.cluster
    const index = brokers.indexOf(anyBroker(stage))
    // A simulated server cannot start again, so its process only stands still and loses its connections.
    if (brokers[index] === servers[0]!.process) {
      for (const socket of network.sockets) if (socket.peer?.owner === brokers[index]) socket.reset()
      return brokers[index].pause(ms)
    }
    // In a node, the listener dies with the broker.
    const listener = brokers.length > 1 && stage.random.chance(0.5) ? listeners[index]?.process : undefined
    brokers[index]!.kill()
    listener?.kill()
    await sleep(ms)
    if (brokers[index]!.isDead) stage.cluster.startBroker(index)
    if (listener !== undefined) await restartListener(stage, listener, 0)
  },
  'listener is paused': (stage, ms) => anyListener(stage).pause(ms),
  'listener is killed'(stage, ms) {
    const victim = anyListener(stage)
    victim.kill()
    return restartListener(stage, victim, ms)
  },
  /** Most moments between two requests are too short for chance to find. */
  async 'listener is killed before a write'(stage, ms) {
    const [{ network }, victim] = [stage.cluster, anyListener(stage)]
    const service = stage.random.pick(['queue.finish', 'queue.finish', 'enqueue', 'routes.set'])
    let left = stage.random.between(1, 3)
    network.onSend = ({ owner }, bytes) => owner === victim && bytes.includes(service) && --left === 0 && victim.kill()
    for (let waited = 0; waited < 4000 && !victim.isDead; waited += 100) await sleep(100)
    network.onSend = null
    if (victim.isDead) await restartListener(stage, victim, ms)
  },
  'listener stops'(stage, ms) {
    const { active } = stage.cluster
    active?.stop()
    return active && restartListener(stage, active.process, ms)
  },
  'client loses its connection'(stage) {
    const { network, scheduler } = stage.cluster
    stage.random.pick(network.between(scheduler.kernel, anyListener(stage)))?.reset()
  },
  'native program is paused': (stage, ms) => anyNative(stage)?.pause(ms),
  async 'native program is killed'(stage, ms) {
    const victim = anyNative(stage)
    const restart = victim && stage.natives.get(victim)
    if (victim !== undefined && stage.natives.delete(victim)) victim.kill()
    await sleep(ms)
    restart?.()
  },
}

/**
 * Makes some requests on the direct links fall back to the brokers, before or after they have had their effect. In some
 * runs the active listener also fails once, at any moment.
 */
export function disturbDirectLinks(stage: Stage): void {
  const { cluster, random, ledger } = stage
  const part = random.pick([0, 0.002, 0.01, 0.05])
  const failListener = (): void => {
    const { active } = cluster
    if (active === undefined || !stage.isBusy) return
    cluster.note('FAULT: the listener starts anew')
    ledger.count('listener starts anew')
    active.process.after(0, () => active.listener!.startAnew())
  }
  if (random.chance(0.3)) setTimeout(failListener, random.between(2000, 8000))
  cluster.onDirect = ({ service, hasMessages }) => {
    if (hasMessages) ledger.count('take needs no lines')
    if (!stage.isBusy || !random.chance(part)) return {}
    const ms = random.between(1, random.pick([450, 3000]))
    const delays = random.pick([{ request: ms }, { answer: ms }, { answer: Number.POSITIVE_INFINITY }])
    cluster.note(`FAULT: a direct ${service} is held up: ${JSON.stringify(delays)}`)
    ledger.count('direct request is held up')
    return delays
  }
}

/** Sets one process's clock wrong. In half of the runs, it is set right again before the faults end. */
export async function setClockWrong(stage: Stage, busyMs: number): Promise<void> {
  const { cluster, random, ledger } = stage
  const isServer = cluster.servers.length > 1 && random.chance(0.7)
  const set = (skewMs: number): void => {
    const { process } = (isServer ? cluster.servers : cluster.listeners)[0]!
    process.skewMs = skewMs
    cluster.note(`the clock of ${process.name} is ${skewMs} ms ahead`)
  }
  ledger.count('clock is wrong')
  await sleep(random.pick([1, busyMs / 3]))
  set(random.pick([HOUR_MS, -HOUR_MS, 5000, -5000]))
  await sleep(busyMs / 2)
  if (random.chance(0.5)) set(0)
}

/** Restarts listeners and breaks links, as a rolling upgrade does, until the feature level has risen. */
export async function upgrade(stage: Stage): Promise<void> {
  const { cluster, random, ledger } = stage
  for (let left = random.between(1, 3); left > 0; left--) {
    await sleep(random.between(1, 1500))
    const kind = random.pick(['listener stops', 'listener is killed', 'link to a server breaks', 'broker is killed'])
    cluster.note(`UPGRADE: ${kind}`)
    await FAULTS[kind]!(stage, random.between(50, 500))
  }
  cluster.rules.holds = false
  while (cluster.servers.some(({ state }) => state.level < NEWEST_LEVEL)) await sleep(50)
  stage.isUpgrading = false
  ledger.count('level has risen')
}

/** A native worker's lease or retry ends by the clock that has set it (docs/reference/queues.md). This saves the wait. */
export function skipAhead({ cluster, furthestJumpMs }: Stage, moreMs = 0): void {
  const ms = Math.max(HOUR_MS, furthestJumpMs) + moreMs
  for (const { process } of cluster.servers) process.skewMs = ms
  cluster.note(`${ms} ms have passed on the servers`)
}

/** Each run has only some kinds of faults, so that the rarer ones meet each other too. */
export async function injectFaults(stage: Stage): Promise<void> {
  const { random, cluster, ledger } = stage
  const possible = Object.keys(FAULTS).filter((kind) => !stage.skippedFaults?.test(kind))
  const kinds = Array.from({ length: random.pick([0, 1, 2, 3, 6]) }, () => random.pick(possible))
  if (random.chance(0.5)) kinds.push(...stage.favoured)
  const [pauseMs, begun] = [random.pick(stage.faultPausesMs), [] as unknown[]]
  for (;;) {
    await sleep(random.between(1, pauseMs))
    if (!stage.isBusy || kinds.length === 0) break
    const [kind, ms] = [random.pick(kinds), random.between(50, random.pick([500, 2000, 5000]))]
    cluster.note(`FAULT: ${kind}, ${ms} ms`)
    ledger.count(kind)
    begun.push(FAULTS[kind]!(stage, ms), sleep(ms))
  }
  await Promise.all(begun)
}
