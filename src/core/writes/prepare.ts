/**
 * Calls a write service's `prepare`, which turns a request into the body of an event, or refuses it. Both engines go
 * through this file, so that a service that throws, such as a faulty plug-in, cannot end the server.
 */
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { firstLine, type Occasion, type Prepared, type WriteService } from '../../protocol/service.ts'
import type { Effect } from '../types.ts'

type Engine = { state: unknown; effects: { push(effect: Extract<Effect, { type: 'warn' }>): unknown } }

/** `prepare` changes nothing, so an exception in it need only refuse its request. */
export function prepareWrite(
  engine: Engine,
  service: WriteService<unknown>,
  request: Data,
  occasion: Occasion,
): Prepared {
  try {
    return service.prepare(request, engine.state, occasion)
  } catch (error) {
    const fields = { service: service.name, why: firstLine(error), stack: (error as Error | null)?.stack }
    engine.effects.push({ type: 'warn', text: 'refused a request because its service failed', fields })
    return { refusal: refuse('internal', `service ${service.name} failed: ${fields.why}`) }
  }
}
