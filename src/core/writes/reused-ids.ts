/**
 * Tells a retry from another request with the same id (invariant R11 in docs/internals/replication.md). Each event of a
 * request has its fingerprint (protocol/fingerprint.ts), and the id window keeps that with the id. The fingerprint 0
 * matches any other. It is that of older events, and of ids that the cluster has made itself.
 *
 * - I1. A request is told the outcome of an event only if their fingerprints match.
 * - I2. If the window has its id with another fingerprint, a request is refused, and that is final (R10).
 * - I3. Two servers may each accept a request before they order the other's. The later event then has no effect, and
 *   neither have its follow-ups. But a `durable` service may have answered `OK` by then, so its event counts, and the
 *   window has that id once for each fingerprint.
 */
import type { Data } from '../../protocol/envelope.ts'
import { ANY_CONTENT, fingerprintOf, withoutFieldsOfCopy } from '../../protocol/fingerprint.ts'
import { LEVELS, levelOf } from '../../protocol/levels.ts'
import { isInternal } from '../../protocol/names.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import type { WriteService } from '../../protocol/service.ts'
import { isStampId } from '../../protocol/stamp.ts'
import type { ClientRequest } from '../types.ts'

/** @param request the request's data as its schema has read it */
export function fingerprintOfWrite(
  state: unknown,
  { id, data, asSent }: ClientRequest,
  service: WriteService<unknown>,
  request: Data,
): number {
  if (levelOf(state) < LEVELS.fingerprints || isStampId(id) || isInternal(service.name)) return 0
  // The schema of a plug-in may add values that differ for each copy, such as the time.
  const content = isOfPlugin(service) ? withoutFieldsOfCopy(data) : (service.identity?.(request) ?? asSent ?? request)
  return content === ANY_CONTENT ? 0 : fingerprintOf(service.name, content) + Number(service.ack === 'durable')
}

/** Whether the request with this fingerprint may be answered before its event is ordered (I3). */
export const isAnsweredEarly = (fingerprint: number): boolean => (fingerprint & 1) === 1
