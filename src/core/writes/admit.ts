/**
 * The first step of every client request, which the built-in replication and the engine on an external log share. It
 * advances the server's Lamport clock, finds the service that the request names, and validates the request's data.
 */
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
export function admit(engine: { clock: number; app: Application }, clientRequest: ClientRequest): Admitted | Outcome {
  const { app } = engine
  engine.clock = mergeClient(mergeTrusted(engine.clock, clientRequest.stamp), clientRequest.clock)
  const service = app.services.get(clientRequest.service)
  if (service === undefined) return { refusal: unknownService(app, clientRequest.service) }
  const checked =
    clientRequest.checked === undefined
      ? checkRequest(service.schema, clientRequest.data)
      : { request: clientRequest.checked }
  if ('refusal' in checked) return checked
  const { request } = checked
  return service.ack === 'stateless' ? service.answer(request, app.host) : { service, request }
}
