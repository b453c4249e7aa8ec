/** During an upgrade, a server that does not know a service or field yet cannot say which level of rules it needs. */
import { LEVELS } from '../protocol/levels.ts'
import { CallError } from './error.ts'

/**
 * Services, and fields after their service. Those of `send` belong to follow-ups. Python has this in `_released.py`.
 */
const LATER: readonly [level: number, names: RegExp][] = [
  [LEVELS.fullJobs, /^(schedules|schedule\.(set|delete)|queue\.purge|queue\.extend progress)$/],
  [
    LEVELS.fullJobs,
    /^((enqueue|send) (priority|meta)|enqueue jobs|send dedupe|queue\.set (timeout_ms|rate|concurrency))$/,
  ],
  [
    LEVELS.terms,
    /^(channel\.delete|routes(\.set)?|listener(\.hold)?|queue\.take upto|queue\.set (keep_bytes|deletable))$/,
  ],
  [LEVELS.workflows, /^schedule\.set overlap$/],
]

/** Adds the level to such a refusal. The code stays, because programs use it to do without what is new. */
export function withNeededLevel(service: string, error: CallError): CallError {
  const { code, description, retriable, reason } = error
  const [, send, field] = /^(?:data|(send)\.\d+): unknown field "(\w+)"/.exec(description) ?? []
  const name = code === 'unknown_service' ? service : `${send ?? service} ${field}`
  const level = LATER.find(([, names]) => names.test(name))?.[0]
  if (level === undefined) return error
  const why = `${field ?? service} needs level ${level} of the rules; compasso status says whether a server is too old`
  return new CallError(code, `${description}; ${why}`, retriable, reason)
}
