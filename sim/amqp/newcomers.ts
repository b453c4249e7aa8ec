/** D24: a listener starts beside an active one, which is either starved or, as a copy's original is, in another cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Violation } from '../checks/violation.ts'
import { Cluster } from './cluster/cluster.ts'
import { fail } from './ledger/records.ts'

const STARVED_MS = 1800

async function besideStarved(cluster: Cluster): Promise<void> {
  const active = cluster.listeners[0]!
  const { standing } = active.listener!
  cluster.startListener(1)
  for (let turn = 0; turn < 10; turn++) {
    active.process.pause(STARVED_MS)
    await new Promise<void>((resolve) => cluster.scheduler.kernel.after(STARVED_MS + 0.1, resolve))
  }
  await sleep(3000)
  if (active.listener!.standing !== standing) fail('stuck', 'a new listener ends the term of one that it hears')
  if (cluster.listeners[1]!.listener?.standing.is !== 'standby') fail('stuck', 'a new listener does not stand by')
}

/** The active listener proves its term, but sees nothing of the newcomer's cluster. */
async function besideOriginal(cluster: Cluster): Promise<void> {
  const standing = (): string | undefined => cluster.listeners[1]!.listener?.standing.is
  cluster.network.separate([cluster.listeners[0]!.process], cluster.brokers, 60_000)
  cluster.startListener(1)
  for (let step = 0; step < 300; step++) {
    await sleep(50)
    if (standing() === 'standby') fail('lost', "a copy's listener passes its clients to the original")
  }
  if (standing() !== 'active') fail('stuck', "a copy's listener gets no term")
}

/** @returns the failures */
export async function tryNewcomers(seed: number): Promise<string[]> {
  try {
    for (const scene of [besideStarved, besideOriginal]) {
      const cluster = new Cluster(seed)
      await cluster.run({ listeners: 2 }, async () => {
        await sleep(1000)
        cluster.listeners[1]!.process.kill()
        await scene(cluster)
      })
    }
    return []
  } catch (error) {
    if (error instanceof Violation) return [error.message]
    throw error
  }
}
