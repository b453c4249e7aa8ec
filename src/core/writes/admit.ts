/** The first step of a request, which is the same in both engines. */
import type { Data } from '../../protocol/envelope.ts'
import { mergeClient, mergeTrusted } from '../../protocol/lamport.ts'
import {
  type Application,
  checkRequest,
  type ReadService,
  unknownService,
  type WriteService,
} from '../../protocol/service.ts'
import type { ClientRequest, Outcome } from '../types.ts'

/** A request that needs the state, as its service's schema has read it. */
type Admitted = { service: ReadService<unknown> | WriteService<unknown>; request: Data }

/**
 * Merges the request's clock into the engine's, finds its service and checks its data.
 * @returns the answer, if the request is invalid or its service needs no state
 */
export function admit(engine: { clock: number; app: Application }, asked: ClientRequest): Admitted | Outcome {
  const { app } = engine
  engine.clock = mergeClient(mergeTrusted(engine.clock, asked.stamp), asked.clock)
  const service = app.services.get(asked.service)
  if (service === undefined) return { refusal: unknownService(app, asked.service) }
  const checked = asked.checked === undefined ? checkRequest(service.schema, asked.data) : { request: asked.checked }
  if ('refusal' in checked) return checked
  const { request } = checked
  return service.ack === 'stateless' ? service.answer(request, app.host) : { service, request }
}
