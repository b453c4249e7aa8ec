/** The event that raises the level of rules, and the refusal of what needs a higher one (protocol/levels.ts). */
import { z } from 'zod'
import type { Data } from '../protocol/envelope.ts'
import { type Refusal, refuse } from '../protocol/errors.ts'
import { LEVELS, type LevelState, RAISE_LEVEL, RULES_LOG } from '../protocol/levels.ts'
import { type Occasion, orderedService, prepareWrite, runRead } from '../protocol/own-service.ts'
import type { Service } from '../protocol/service.ts'

/** The engines make this event when all servers know the level. A second one for the same level changes nothing. */
export const raiseLevel = orderedService({
  name: RAISE_LEVEL,
  summary: 'Raises the level of rules by one.',
  schema: z.object({ level: z.int() }),
  log: RULES_LOG,
  prepare: (body, _: LevelState) => ({ body }),
  apply({ body: { level } }, state) {
    if (level === state.level + 1) state.level++
    return null
  },
})

/** For `prepare` and `read`. @param what a service or a field  @returns null once the level is in force */
export function untilLevel(state: LevelState, level: number, what: string): { refusal: Refusal } | null {
  if (state.level >= level) return null
  const why = `${what} needs level ${level} of the rules, and level ${state.level} is in force`
  return { refusal: refuse('unavailable', `${why}; compasso status says what the upgrade waits for`) }
}

export const sinceOf = (service: object): number => (service as { since?: number }).since ?? LEVELS.first

/** Lets a service that has `since` wait for its level. Other services stay as they are. */
export function fromItsLevel<State extends LevelState>(service: Service<State>): Service<State> {
  const since = sinceOf(service)
  if (since === LEVELS.first || service.ack === 'stateless') return service
  const early = (state: State): { refusal: Refusal } | null => untilLevel(state, since, service.name)
  const guarded =
    service.ack === 'read'
      ? { read: (request: Data, state: State, now: number) => early(state) ?? runRead(service, request, state, now) }
      : {
          prepare: (request: Data, state: State, at: Occasion) =>
            early(state) ?? prepareWrite(service, request, state, at),
        }
  return { ...service, ...guarded } as Service<State>
}
