/**
 * The times of a schedule. Servers may have different time zone data, so only the server that makes an event asks this
 * file, and `apply` never does. croner finds the local times, as if they were UTC, and this file places them in the
 * zone.
 */
import { Cron } from 'croner'
import { quote } from '../../../protocol/errors.ts'

export type Timing = { cron: string; timezone: string } | { every_ms: number }

/** So many times of an expression are counted when a schedule has missed them. */
export const MOST_COUNTED = 1000
const DAY_MS = 86_400_000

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

/** A local time that occurs twice is its first occurrence. One that is skipped is the first moment after the gap. */
function place(timezone: string, local: number): number {
  const offsets = [offsetAt(timezone, local - DAY_MS), offsetAt(timezone, local + DAY_MS)]
  const times = [...new Set(offsets)].map((offset) => local - offset).sort((a, b) => a - b)
  const real = times.length === 1 ? times[0] : times.find((time) => time + offsetAt(timezone, time) === local)
  if (real !== undefined) return real
  let [before, after] = times as [number, number]
  while (after - before > 1) {
    const middle = Math.floor((before + after) / 2)
    if (offsetAt(timezone, middle) === offsets[0]) before = middle
    else after = middle
  }
  return after
}

function timesOf(timing: Timing): (after: number) => number | null {
  if ('every_ms' in timing) return (after) => (Math.floor(after / timing.every_ms) + 1) * timing.every_ms
  const { cron, timezone } = timing
  const expression = new Cron(cron, { utcOffset: 0 })
  return (after) => {
    for (let local: Date | null = new Date(after + offsetAt(timezone, after)); ; ) {
      local = expression.nextRun(local)
      const time = local && place(timezone, local.getTime())
      if (time === null || time > after) return time
    }
  }
}

/** @returns null if there is none */
export const nextTime = (timing: Timing, after: number): number | null => timesOf(timing)(after)

/** How many times lie after `due` and up to `now`, and the first one after that. */
export function timesAfter(timing: Timing, due: number, now: number): { missed: number; next: number | null } {
  const timeAfter = timesOf(timing)
  if ('every_ms' in timing) return { missed: Math.floor((now - due) / timing.every_ms), next: timeAfter(now) }
  let [missed, next] = [0, timeAfter(due)]
  for (; next !== null && next <= now; missed++) next = timeAfter(missed + 1 < MOST_COUNTED ? next : now)
  return { missed, next }
}

/** Why a schedule cannot have this expression and zone, or null. */
export function whyNoTimes(cron: string, timezone: string, now: number): string | null {
  try {
    formatOf(timezone)
  } catch {
    return `timezone: must be an IANA name such as America/Sao_Paulo, got ${quote(timezone)}`
  }
  // croner would take it for a date.
  if (cron.includes(':')) return `cron: must be an expression such as "0 7 * * *", got ${quote(cron)}`
  try {
    return nextTime({ cron, timezone }, now) === null ? `cron: ${quote(cron)} matches no time in the future` : null
  } catch (error) {
    return `cron: ${quote(cron)} is invalid: ${(error as Error).message.replace(/^CronPattern: /, '')}`
  }
}
