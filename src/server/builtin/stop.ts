/**
 * Stops a server: it takes no more requests, answers those it has, lets the other servers catch up, leaves the view,
 * and makes everything durable.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Replica } from '../../core/replica.ts'
import type { Input } from '../../core/types.ts'
import { isQuiet } from '../../core/views/report.ts'
import { lastCheckpoint } from '../../core/writes/checkpoint.ts'
import { QUIET_LIMIT_MS } from '../../platform/process/stop-limits.ts'
import type { Store } from '../../store/directory/store.ts'
import type { ServerContext } from '../context.ts'
import type { ServerParts } from '../engine.ts'
import type { Steps } from '../steps.ts'
import type { Membership } from './membership.ts'

const LOOK_MS = 20
/** One more round of acks, which tells the other servers that this one is as far as they are. */
const LAST_ROUND_MS = 120
const LEAVE_LIMIT_MS = 500

export type Stopping = { replica: Replica; steps: Steps<Input>; membership: Membership; store: Store }

export async function stopServer(
  { name, logger }: ServerContext,
  { intake, ref }: ServerParts,
  { replica, steps, membership, store }: Stopping,
): Promise<void> {
  intake.drain()
  steps.post({ type: 'drain' })
  const from = performance.now()
  const isDone = (): boolean => isQuiet(replica) && intake.unanswered === 0
  while (!isDone() && performance.now() - from < QUIET_LIMIT_MS) await sleep(LOOK_MS)
  const quiet = isDone()
  if (quiet && replica.origin !== null) await sleep(LAST_ROUND_MS)
  await intake.disconnect()
  // From here on, no heartbeat may tell ref that this server is alive.
  const marksStored = membership.stop()
  const { instance, position } = replica
  const left = await ref.ask('leave', { user: name, instance }, LEAVE_LIMIT_MS)
  steps.stop()
  await store.close(lastCheckpoint(replica))
  await marksStored
  logger.tell('info', 'stopped', { position, quiet, left: left !== null, ms: Math.round(performance.now() - from) })
}
