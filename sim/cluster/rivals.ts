/** Clients that send different requests with one id, at the same time or one after the other (R11). */
import { followUpPrefix } from '../../src/core/writes/chains.ts'
import { Payload } from '../../src/protocol/payload/payload.ts'
import type { Operation } from '../checks/operation.ts'
import type { Cluster } from './types.ts'

export const RIVAL_CLIENTS: readonly string[] = ['r1', 'r2', 'r3']

const QUEUE = 'rivals'
const MOST_JOBS = 3

/** @returns a function that draws a client's next request, and adds it to `operations` */
export function createRivals(cluster: () => Cluster, operations: Operation[]): (client: string) => Operation {
  let [number, users] = [0, new Set<string>()]
  const contentOf = (text: string): Pick<Operation, 'service' | 'data'> => {
    const { random } = cluster().world
    const jobs = Array.from({ length: random.between(1, MOST_JOBS) }, () => ({ payload: new Payload(`"${text}"`) }))
    const publish = { service: 'publish', data: { user: 'rival', channel: QUEUE, message: text } }
    return random.pick([
      publish,
      publish,
      { service: 'publish', data: { ...publish.data, channel: 'nowhere' } },
      { service: 'enqueue', data: { channel: QUEUE, ...jobs[0] } },
      { service: 'enqueue', data: { channel: QUEUE, jobs } },
      { service: 'enqueue', data: { channel: QUEUE, jobs } },
    ])
  }
  return (client) => {
    const { world, check, broker } = cluster()
    const hasQueue = operations.some(({ service, result }) => service === 'queue.set' && result === 'ok')
    // These clients match replies by their ids, so none may use an id twice.
    if (users.has(client)) [number, users] = [number + 1, new Set()]
    users.add(client)
    const id = hasQueue ? `reused-${number}` : 'queue-of-rivals'
    const content = hasQueue ? contentOf(`text ${operations.length}`) : { service: 'queue.set', data: { queue: QUEUE } }
    check.asked(id)
    for (let index = 0; index < MOST_JOBS; index++) check.asked(followUpPrefix(id) + index)
    const begun = { id, client, invokedAt: world.schedule.now, answeredAt: 0, brokerLife: broker.life }
    operations.push({ ...begun, ...content, result: 'unknown', code: null, seen: null })
    return operations.at(-1)!
  }
}
