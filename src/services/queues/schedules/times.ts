/**
 * Computes the times of a schedule from its interval, or from its cron expression and time zone. The library croner
 * finds the local times, as if they were UTC, and this file converts them to real moments, also across changes of
 * summer time. Servers may have different time zone data, so only the server that makes an event calls these functions
 * and writes the result into the event; the code that applies events never does.
 *
 * A *local* time is what the zone's clocks show, in ms as if that were UTC: 07:00 in São Paulo has the `local` 07:00
 * UTC and the real `time` 10:00 UTC. An interval counts from 1970, so `every_ms: 60000` fires at each full minute.
 */
import { Cron } from 'croner'
import { quote } from '../../../protocol/errors.ts'
import { firstWhere } from '../../../protocol/search.ts'
import { firstLine } from '../../../protocol/service.ts'
import { fieldsOf, whyAmbiguous } from './dialects.ts'
import { explainMistake, strangeCharacter } from './mistakes.ts'

export type Timing = { cron: string; timezone: string } | { every_ms: number }

/** At most this many missed times of a cron expression are counted. */
const MAX_MISSED_COUNTED = 1000
const DAY_MS = 86_400_000
/** By how much two releases of the time zone data usually differ, if they do. */
export const ZONE_CHANGE_MS = 3_600_000

const formats = new Map<string, Intl.DateTimeFormat>()

/** @throws {RangeError} if there is no such zone */
function formatOf(timeZone: string): Intl.DateTimeFormat {
  const name = timeZone.toLowerCase()
  if (!formats.has(name)) formats.set(name, new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' }))
  return formats.get(name)!
}

function offsetAt(timezone: string, time: number): number {
  if (timezone === 'UTC') return 0
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(formatOf(timezone).format(time)) ?? []
  return (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
}

/**
 * Converts a local time to a real one, by trying the zone's offsets of the day before and the day after. If the local
 * time occurs twice, the result is the first occurrence. If it is skipped, the result is the moment of the change.
 */
function timeInZone(timezone: string, local: number): number {
  const offsets = [offsetAt(timezone, local - DAY_MS), offsetAt(timezone, local + DAY_MS)]
  const times = [...new Set(offsets)].map((offset) => local - offset).sort((a, b) => a - b)
  const real = times.length === 1 ? times[0] : times.find((time) => time + offsetAt(timezone, time) === local)
  if (real !== undefined) return real
  const [before, after] = times as [number, number]
  return before + 1 + firstWhere(after - before - 1, (ms) => offsetAt(timezone, before + 1 + ms) !== offsets[0])
}

/** `local` is what the zone's clocks show then, in ms as if that were UTC. Only an expression has it. */
export type Time = { time: number; local?: number | undefined }

/** Returns a function that gives the first time that is later than `after`, both in real and in local time. */
function timesOf(timing: Timing): (after: Time) => Time | null {
  if ('every_ms' in timing) return ({ time }) => ({ time: (Math.floor(time / timing.every_ms) + 1) * timing.every_ms })
  const { cron, timezone } = timing
  const expression = new Cron(cron, { utcOffset: 0 })
  return (after) => {
    let local = expression.nextRun(new Date(Math.max(after.time + offsetAt(timezone, after.time), after.local ?? 0)))
    for (; local !== null; local = expression.nextRun(local)) {
      const time = timeInZone(timezone, local.getTime())
      if (time > after.time) return { time, local: local.getTime() }
    }
    return null
  }
}

/** @returns null if there is none */
export const nextTime = (timing: Timing, after: number): Time | null => timesOf(timing)({ time: after })

/**
 * The local time that a stored time stands for. The server that stored it may have had other time zone data, and a
 * schedule for certain hours must not fire the same local time twice (invariant Q35 in ../README.md). An expression for
 * every hour gets none, because it would pause for the difference between the two versions of the data.
 */
function localOf(timing: Timing, { time, local }: Time): number | undefined {
  if ('every_ms' in timing || timing.timezone === 'UTC' || fieldsOf(timing.cron).hour === '*') return undefined
  if (local !== undefined) return local
  // A stored event may lack `local`, which is then recomputed, if this server's data gives about the same time.
  const nearest = nextTime(timing, time - 1)
  return nearest !== null && nearest.time <= time + ZONE_CHANGE_MS ? nearest.local : undefined
}

/** How many times lie after `due` and up to `now`, and the first one after that. */
export function timesAfter(timing: Timing, due: Time, now: number): { missed: number; next: Time | null } {
  const timeAfter = timesOf(timing)
  if ('every_ms' in timing)
    return { missed: Math.floor((now - due.time) / timing.every_ms), next: timeAfter({ time: now }) }
  let missed = 0
  let next = timeAfter({ time: due.time, local: localOf(timing, due) })
  for (; next !== null && next.time <= now; missed++)
    next = timeAfter(missed + 1 < MAX_MISSED_COUNTED ? next : { time: now })
  return { missed, next }
}

const readErrors = new WeakMap<Timing, string | null>()

/** Why this process cannot compute these times, or null. The functions above throw if it cannot. */
export function whyUnreadable(timing: Timing): string | null {
  if ('every_ms' in timing) return null
  if (!readErrors.has(timing)) readErrors.set(timing, tryReading(timing.cron, timing.timezone))
  return readErrors.get(timing) ?? null
}

function tryReading(cron: string, timezone: string): string | null {
  try {
    formatOf(timezone)
  } catch {
    const strange = strangeCharacter(timezone)
    return `timezone: must be an IANA name that the server's Node.js knows, such as America/Sao_Paulo, got ${quote(timezone)}${strange === null ? '' : `; ${strange}`}`
  }
  // croner would take it for a date.
  if (cron.includes(':')) return `cron: must be an expression such as "0 7 * * *", got ${quote(cron)}`
  try {
    nextTime({ cron, timezone: 'UTC' }, 0)
    return null
  } catch (error) {
    return `cron: ${quote(cron)} is invalid: ${explainMistake(cron, firstLine(error))}`
  }
}

/** Why a schedule cannot get this expression and zone, or null. */
export const whyNoTimes = (cron: string, timezone: string, now: number): string | null =>
  tryReading(cron, timezone) ??
  whyAmbiguous(cron, timezone) ??
  (nextTime({ cron, timezone }, now) === null ? `cron: ${quote(cron)} matches no time in the future` : null)
