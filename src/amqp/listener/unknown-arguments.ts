/** RabbitMQ ignores the arguments that it does not know, and so does the listener. It logs each name once. */
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { closest } from '../../protocol/closest.ts'
import { quote } from '../../protocol/errors.ts'
import { isHint, type Subject } from './arguments.ts'
import { CONSUMER_ARGUMENT_CHECKS, QUEUE_ARGUMENT_CHECKS } from './queues/settings.ts'
import type { Arguments } from './wire/methods.ts'

/** Clients may invent names without end. */
const MOST_NAMES = 1000

/** @param type that of the exchange, or of the binding's source */
function honouredBy(subject: Subject, type?: string): string[] {
  if (subject === 'binding') return type === 'headers' ? ['x-match'] : []
  if (subject === 'exchange') return ['alternate-exchange', ...(type === 'x-delayed-message' ? ['x-delayed-type'] : [])]
  return Object.keys(subject === 'queue' ? QUEUE_ARGUMENT_CHECKS : CONSUMER_ARGUMENT_CHECKS)
}

/** The names that have no effect, hints included. */
export function ignoredIn(subject: Subject, given: Arguments, type?: string): string[] {
  const honoured = honouredBy(subject, type)
  const matchesHeaders = subject === 'binding' && type === 'headers'
  const matchesAllNames = given['x-match'] === 'all-with-x' || given['x-match'] === 'any-with-x'
  const isHeader = (name: string): boolean => matchesHeaders && (matchesAllNames || !name.startsWith('x-'))
  return Object.keys(given).filter((name) => !honoured.includes(name) && !isHeader(name))
}

export function describeIgnored(subject: Subject, name: string, type?: string): string {
  const meant = closest(name.toLowerCase().replaceAll('_', '-'), honouredBy(subject, type))
  return `the argument ${quote(name)} has no effect${meant === undefined ? '' : `; did you mean ${meant}?`}`
}

/** Where a client has given the arguments. */
type Place = { vhost: string; queue?: string; exchange?: string; type?: string }

export type LogUnknown = (subject: Subject, given: Arguments, place: Place) => void

/** @param warn must log every line, because none is repeated */
export function createUnknownLog(warn: ThrottledWarn): LogUnknown {
  const logged = new Set<string>()
  return (subject, given, place) => {
    for (const name of ignoredIn(subject, given, place.type)) {
      if (logged.size === MOST_NAMES) return
      const key = `${subject} ${name}`
      if (isHint(subject, name) || logged.has(key)) continue
      logged.add(key)
      warn(`ignored an unknown ${subject} argument`, { ...place, why: describeIgnored(subject, name, place.type) })
      if (logged.size === MOST_NAMES) warn(`logged ${MOST_NAMES} unknown arguments, and logs no more until a restart`)
    }
  }
}
