/** Creates thousands of users and channels within seconds, to reveal code whose cost grows with the number of names. */
import type { ClientRequest } from '../../src/core/types.ts'
import type { Answer } from '../cluster/effects.ts'
import { feed } from '../cluster/server.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'

const AT_ONCE = 250
const EVERY_MS = 150

export function crowd(cluster: Cluster): void {
  const { world, check, servers, times } = cluster
  const { random, schedule, weather } = world
  let come = 0
  const next = (): void => {
    if (!world.raging || come >= weather.names) return
    schedule.after(EVERY_MS, next)
    const open = servers.filter(({ replica }) => replica?.active)
    if (open.length === 0) return
    const server = random.pick(open)
    const requests = Array.from({ length: AT_ONCE }, (): ClientRequest => {
      const id = `crowd-${++come}`
      check.asked(id)
      const named =
        come % 2 === 0 ? { service: 'login', data: { user: id } } : { service: 'channel', data: { channel: id } }
      // The answer is ignored.
      const replyTo: Answer = () => {}
      return { replyTo, id, ...named, clock: 0, stamp: 0 }
    })
    countFault(world, 'hundreds of names at once')
    feed(cluster, server, { type: 'requests', requests, time: times.now(server), agreed: times.agreed(server) })
  }
  next()
}
