/**
 * Refuses requests that need a higher feature level than the cluster has (protocol/levels.ts). A new service or field
 * may be used only from its level on, when every server can apply its events. The refusal is `unavailable`, so clients
 * try again.
 */
import { type Refusal, refuse } from '../protocol/errors.ts'
import type { LevelState } from '../protocol/levels.ts'
import type { Service } from '../protocol/service.ts'

/** Returns a refusal until the level is in force, and then null. @param feature the service or field, for the text */
export function untilLevel(state: LevelState, level: number, feature: string): { refusal: Refusal } | null {
  if (state.level >= level) return null
  const why = `${feature} needs level ${level} of the rules, and level ${state.level} is in force`
  return { refusal: refuse('unavailable', `${why}; compasso status says what the upgrade waits for`) }
}

/**
 * Refuses a request that gives one of these fields before its level `since`.
 * @param path where the fields are in the request, for the text
 */
export function refuseNewField(
  state: LevelState,
  given: readonly { name: string; since?: number }[],
  path = '',
): { refusal: Refusal } | null {
  const tooNew = given.find(({ since = 0 }) => state.level < since)
  return tooNew === undefined ? null : untilLevel(state, tooNew.since!, path + tooNew.name)
}

/** Wraps a service so that it is refused below its level `since`. Other services are returned as they are. */
export function fromItsLevel<State extends LevelState>(service: Service<State>): Service<State> {
  if (service.ack === 'stateless' || service.since === undefined) return service
  const { since, name } = service
  const tooEarly = (state: State): { refusal: Refusal } | null => untilLevel(state, since, name)
  return service.ack === 'read'
    ? {
        ...service,
        read: (request, state, now, rights) => tooEarly(state) ?? service.read(request, state, now, rights),
      }
    : {
        ...service,
        prepare: (request, state, occasion) => tooEarly(state) ?? service.prepare(request, state, occasion),
      }
}
