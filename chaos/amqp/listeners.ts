/** Two listeners beside a cluster, and the faults that kill and pause them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { hasEnded } from '../../test/support/child.ts'
import type { Cluster } from '../../test/support/cluster/cluster.ts'
import { startListener, type TestListener } from '../../test/support/cluster/listener.ts'
import { waitFor } from '../../test/support/wait.ts'
import { type Fault, READY_LIMIT_MS, seconds } from '../fault.ts'

export type Pair = { active: TestListener; standby: TestListener }

export type Listeners = {
  all: readonly TestListener[]
  faults: readonly Fault[]
  /** Resolves when one is active, and the other stands by. */
  whole(): Promise<Pair>
  /** A line for each listener that has ended by itself. */
  failures(): string[]
  stop(): Promise<unknown>
}

/** A shorter fault may end before the standby has taken over, and a longer one after. */
const LONGEST_MS = 6000

export async function startListeners(cluster: Cluster, brokers: readonly string[]): Promise<Listeners> {
  const all: TestListener[] = []
  for (const order of [brokers, brokers.toReversed()])
    all.push(await startListener(cluster, { BROKER_URL: order.join() }))
  const nameOf = (listener: TestListener): string => `listener-${all.indexOf(listener) + 1}`
  const crashes = new Set<string>()
  const failures = (): string[] => {
    for (const one of all)
      if (hasEnded(one.child)) crashes.add(`${nameOf(one)} ended by itself: ${one.log().split('\n').at(-1)}`)
    return [...crashes]
  }

  const findPair = async (): Promise<Pair | undefined> => {
    const standings = await Promise.all(all.map((listener) => listener.standing()))
    const [active, standby] = ['active', 'standby'].map((standing) => all[standings.indexOf(standing)])
    return active && standby && { active, standby }
  }
  const whole = (): Promise<Pair> => waitFor(findPair, 'an active listener and a standby', READY_LIMIT_MS)

  /** It does not wait until the listeners are whole, so that a fault may also strike during a takeover. */
  const fault = (how: 'kill' | 'pause', whom: 'the active listener' | 'the standby' | 'both listeners'): Fault => ({
    kind: `${how} ${whom}`,
    tools: [],
    scope: 'infrastructure',
    async strike(_, __, chance) {
      const first = Math.max(0, (await Promise.all(all.map((one) => one.standing()))).indexOf('active'))
      const struck = whom === 'both listeners' ? all : [all[whom === 'the standby' ? 1 - first : first]!]
      const fired = failures().length === 0
      const strikes = struck.map(async (listener) => {
        const ms = chance.between(0, LONGEST_MS)
        if (how === 'kill') await listener.stop('SIGKILL')
        else listener.child.kill('SIGSTOP')
        await sleep(ms)
        if (how === 'kill') listener.start()
        else listener.child.kill('SIGCONT')
        return `${nameOf(listener)} for ${seconds(ms)}`
      })
      return { what: (await Promise.all(strikes)).join(', '), fired }
    },
  })
  const targets = ['the active listener', 'the standby', 'both listeners'] as const
  return {
    all,
    faults: targets.flatMap((whom) => [fault('kill', whom), fault('pause', whom)]),
    whole,
    failures,
    stop: () => Promise.all(all.map((listener) => listener.stop('SIGKILL'))),
  }
}
