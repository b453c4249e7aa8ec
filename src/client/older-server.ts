/** During an upgrade, a server that does not know a service or field yet cannot say which level of rules it needs. */
import { CallError } from './error.ts'
import { levelNeededBy } from './features.ts'

export const needsLevel = (what: string, level: number): string =>
  `${what} needs level ${level} of the rules; compasso status says whether a server is too old`

/** Adds the level to such a refusal. The code stays, because programs use it to do without what is new. */
export function withNeededLevel(service: string, error: CallError): CallError {
  const { code, description, retriable, reason } = error
  const [, send, field] = /^(?:data|jobs\.\d+|(send)\.\d+): unknown field "(\w+)"/.exec(description) ?? []
  const name = code === 'unknown_service' ? service : `${send ?? service} ${field}`
  const level = levelNeededBy(name)
  if (level === undefined) return error
  return new CallError(code, `${description}; ${needsLevel(field ?? service, level)}`, retriable, reason)
}
