/** The event that raises the level of rules, and the refusal of what needs a higher one (protocol/levels.ts). */
import { z } from 'zod'
import { type Refusal, refuse } from '../protocol/errors.ts'
import { LEVELS, type LevelState, RAISE_LEVEL, RULES_LOG } from '../protocol/levels.ts'
import type { Service } from '../protocol/service.ts'
import { orderedService } from './define.ts'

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

export const sinceOf = ({ since }: { since?: number }): number => since ?? LEVELS.first

/** Lets a service that has `since` wait for its level. Other services stay as they are. */
export function fromItsLevel<State extends LevelState>(service: Service<State>): Service<State> {
  if (service.ack === 'stateless' || sinceOf(service) === LEVELS.first) return service
  const early = (state: State): { refusal: Refusal } | null => untilLevel(state, sinceOf(service), service.name)
  return service.ack === 'read'
    ? { ...service, read: (request, state, now, rights) => early(state) ?? service.read(request, state, now, rights) }
    : { ...service, prepare: (request, state, occasion) => early(state) ?? service.prepare(request, state, occasion) }
}
