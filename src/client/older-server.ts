/**
 * Explains the refusals of a server that is older than this library. Such a server can only say that a service or field
 * is unknown. The library knows which *feature level* that needs (a number that the cluster raises when all its servers
 * are upgraded), and adds this to the error's description, with a hint at what to check.
 */
import { CallError } from './error.ts'
import { levelNeededBy } from './features.ts'

export const needsLevel = (feature: string, level: number): string =>
  `${feature} needs level ${level} of the rules; compasso status says whether a server is too old`

/**
 * Adds the needed level to a refusal of an unknown service or field, and returns any other error unchanged. The code
 * stays the same, because programs use it to fall back to older features.
 */
export function withNeededLevel(service: string, error: CallError): CallError {
  const { code, description, retriable, reason } = error
  const [, send, field] = /^(?:data|jobs\.\d+|(send)\.\d+): unknown field "(\w+)"/.exec(description) ?? []
  const name = code === 'unknown_service' ? service : `${send ?? service} ${field}`
  const level = levelNeededBy(name)
  if (level === undefined) return error
  return new CallError(code, `${description}; ${needsLevel(field ?? service, level)}`, retriable, reason)
}
