/** Until a compaction has taken an erasure up, it would remove whatever else names its subject. Such writes wait. */
import type { Data } from '../protocol/envelope.ts'
import { isClosed } from '../protocol/erasure.ts'
import { refuse } from '../protocol/errors.ts'
import type { Occasion, Prepared, Service } from '../protocol/service.ts'
import type { StorageState } from '../protocol/storage.ts'

/** The description names nothing, because clients log it. */
export const CLOSED = {
  refusal: refuse(
    'unavailable',
    'a user, channel or key of this request is being erased; its name is free again in a moment, try again then',
  ),
}

/** Lets a write service refuse closed names. Other services stay as they are. */
export function unlessClosed<State extends StorageState>(service: Service<State>): Service<State> {
  if (!('log' in service)) return service
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const prepared = service.prepare(request, state, occasion)
    if (state.storage.open.length === 0) return prepared
    return namedBy(request, prepared).some((fields) => isClosed(state.storage, fields)) ? CLOSED : prepared
  }
  return { ...service, prepare }
}

/** A request that is refused because the subject is gone has no body. `send` has the follow-ups of `queue.finish`. */
function namedBy(request: Data, prepared: Prepared): Data[] {
  if (!('body' in prepared)) return [request, ...((request.send as Data[] | null | undefined) ?? [])]
  return [prepared.body, ...(prepared.followUps ?? []).map(({ body }) => body)]
}
