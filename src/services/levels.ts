/**
 * Refuses requests that need a higher feature level than the cluster has. The feature level is a number in the
 * replicated state, which rises when all servers have been upgraded (protocol/levels.ts). A new service or field may be
 * used only from its level on, because an older server could not apply its events. The refusal is `unavailable`, so
 * clients try again.
 */
import { type Refusal, refuse } from '../protocol/errors.ts'
import { LEVELS, type LevelState } from '../protocol/levels.ts'
import type { Service } from '../protocol/service.ts'

/**
 * Returns a refusal until the level is in force, and then null. @param feature the service or field, for the message
 */
export function untilLevel(state: LevelState, level: number, feature: string): { refusal: Refusal } | null {
  if (state.level >= level) return null
  const why = `${feature} needs level ${level} of the rules, and level ${state.level} is in force`
  return { refusal: refuse('unavailable', `${why}; compasso status says what the upgrade waits for`) }
}

/** Returns the feature level that has added a service. */
export const sinceOf = ({ since }: { since?: number }): number => since ?? LEVELS.first

/** Wraps a service so that it is refused below its level `since`. Other services are returned as they are. */
export function fromItsLevel<State extends LevelState>(service: Service<State>): Service<State> {
  if (service.ack === 'stateless' || sinceOf(service) === LEVELS.first) return service
  const tooEarly = (state: State): { refusal: Refusal } | null => untilLevel(state, sinceOf(service), service.name)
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
