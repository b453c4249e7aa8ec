/** C3: no message ends inside a chain. An error would break Q4 only if the rest were lost, and its server died. */
import type { Replica } from '../../src/core/replica.ts'
import type { Effect } from '../../src/core/types.ts'
import { eventAt, oldestSeq } from '../../src/core/writes/origin-events.ts'
import { countOf } from '../../src/protocol/replica.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'

const hasFollowUp = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  Buffer.from(buffer, byteOffset, length).includes('"with":')

export function checkChains({ world, check }: Cluster, { rank, origins }: Replica, effect: Effect): void {
  if ((effect.type !== 'broadcast' && effect.type !== 'send') || effect.message.type !== 'events') return
  const { origin, from, logs, lines } = effect.message
  const events = origins.get(origin)
  const next = from + countOf(logs)
  if (events !== undefined && next >= oldestSeq(events) && next <= events.receivedSeq) {
    const { blob, start, end } = eventAt(events, next)
    if (hasFollowUp(blob.subarray(start, end))) check.fail(`C3: server ${rank} ends a message inside a chain`)
  }
  if (!hasFollowUp(lines)) return
  if (lines.length > world.weather.options.batchBytes) countFault(world, 'chain longer than a batch')
  if (effect.type === 'send') countFault(world, 'chain fetched')
}
