/**
 * The first step of every client request, which the built-in replication and the engine on an external log share. It
 * advances the server's Lamport clock, finds the service that the request names, and validates the request's data.
 */
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { mergeClient, mergeTrusted } from '../../protocol/lamport.ts'
import { levelOf } from '../../protocol/levels.ts'
import {
  type Application,
  checkRequest,
  type ReadService,
  unknownService,
  type WriteService,
} from '../../protocol/service.ts'
import { describeGate, isGated } from '../../upgrade/gate.ts'
import type { ClientRequest, Outcome } from '../types.ts'

/** A request that needs the state, as its service's schema has read it. */
type Admitted = { service: ReadService<unknown> | WriteService<unknown>; request: Data }

/**
 * Merges the request's clock into the engine's, finds its service and checks its data.
 * @param absentRanks gives the ranks that count, but whose servers are not members
 * @returns the answer, if the request is invalid, its service needs no state, or the gate is closed
 */
export function admit<Engine extends { clock: number; app: Application; state: unknown }>(
  engine: Engine,
  clientRequest: ClientRequest,
  absentRanks: (engine: Engine) => readonly number[],
): Admitted | Outcome {
  const { app, state } = engine
  engine.clock = mergeClient(mergeTrusted(engine.clock, clientRequest.stamp), clientRequest.clock)
  const service = app.services.get(clientRequest.service)
  if (service === undefined) return { refusal: unknownService(app, clientRequest.service) }
  const checked =
    clientRequest.checked === undefined
      ? checkRequest(service.schema, clientRequest.data)
      : { request: clientRequest.checked }
  if ('refusal' in checked) return checked
  const { request } = checked
  if (service.ack === 'stateless') return service.answer(request, app.host)
  if (!isGated(app.rules, levelOf(state))) return { service, request }
  return { refusal: refuse('unavailable', describeGate(levelOf(state), absentRanks(engine))) }
}
