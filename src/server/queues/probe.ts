/** Tries whether a worker could extend its lease now (services/queues/outages.ts). */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { ProbeResult } from '../../services/queues/outages.ts'
import type { Intake } from '../clients/intake.ts'
import type { Engine } from '../engine.ts'
import { catchUp } from '../own-request.ts'

/** How long a probe waits for the first broker, and then for the others, ms. */
const FIRST_MS = 2000
const OTHERS_MS = 100

type Probed = Pick<Engine, 'onRequests'> & { intake: Pick<Intake, 'ping'>; canWrite(): boolean }

/** @param stamp a new value of the Lamport clock, which no member has promised yet */
export async function probe(server: Probed, stamp: number): Promise<ProbeResult> {
  if (!server.canWrite()) return 'failed'
  let heard = 0
  const pings = server.intake.ping(FIRST_MS).map((pong) => pong.then(() => heard++))
  try {
    await Promise.all([catchUp(server, { clock: 0, stamp }), Promise.any(pings)])
  } catch {
    return 'failed'
  }
  await isDoneWithin(Promise.allSettled(pings), OTHERS_MS)
  return heard === pings.length ? 'answered' : 'partly'
}
