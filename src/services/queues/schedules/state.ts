/** The schedules in the state. They follow from their lines in `queues.jsonl`. */
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { Heap } from '../heap.ts'
import type { Timing } from './times.ts'

/** The value of `next` until a majority has said what time it is. */
export const UNPLACED = 0

/** What a request says. `json` is the exact text of the payload. */
export type Plan = {
  channel: string
  timing: Timing
  json: string
  key?: string
  priority?: number
  overlap?: false
  paused: boolean
}

/** A client's key. `key` is the public key in hex, which an older broker does not tell. */
export type Owner = { name: string; key?: string | undefined }

/** What a server's list of keys says of an owner's right to send to a channel. */
export type Standing = 'allowed' | 'denied' | 'removed' | 'unknown'

/** A job of a schedule. */
export type Run = { n: number; isUrgent: boolean }

/** Where a schedule is among its times. Lower levels of rules store only `next`. */
export type Place = {
  /** Null if it has no further time. */
  next: number | null
  /** The local time of `next` (times.ts). */
  local?: number | undefined
  /** From this time on, it has followed the clocks without a jump (rewind.ts). */
  since?: number | undefined
}

export type Schedule = Plan &
  Place & {
    name: string
    /** The position of the last event that has changed it, and the `now` of that which has set it. */
    n: number
    setAt: number
    /** Where it was when the clocks went back. */
    left?: Place | undefined
    /** Null if it was set without a client's key, and missing if that was not recorded. */
    owner?: Owner | null | undefined
    /** It has added `count` jobs from `first` to `last`, and no worker had begun `first` meanwhile. */
    runs?: { first: Run; last: Run; count: number } | undefined
    /** The last time that has fired, and its job. */
    last: number | null
    job: number | null
    at: number
  }

/** A server has said at position `n` what its clock shows. */
export type Reading = { n: number; time: number }

export type Schedules = {
  byName: Map<string, Schedule>
  /** @internal Those that are not paused, and have a next time. */
  coming: Heap<Schedule>
  /** The length of all payloads in bytes, and in UTF-16 units, which lower levels of rules limit. */
  bytes: number
  size: number
  /** The last of each rank. */
  readings: Map<number, Reading>
  /** How often each rank has fired since this state was loaded. No event or snapshot has it. */
  fired: Map<number, number>
  /** Each server supplies its own, so `apply` must not ask it. */
  standingOf(owner: Owner, channel: string): Standing
}

// All states share these functions, so that equal states compare equal.
const nextOf = (schedule: Schedule): number => schedule.next!
const unknownStanding = (): Standing => 'unknown'

export const createSchedules = (): Schedules => ({
  byName: new Map(),
  coming: new Heap(nextOf),
  bytes: 0,
  size: 0,
  readings: new Map(),
  fired: new Map(),
  standingOf: unknownStanding,
})

/** The fields by which retention and erasures find a line of a schedule. */
export const namesOf = ({ name, channel, key }: Schedule, level: number): Data => ({
  schedule: name,
  channel,
  ...(level >= LEVELS.workflows && key !== undefined && { key }),
})

const isComing = ({ paused, next }: Schedule): boolean => !paused && next !== null

export function removeSchedule(all: Schedules, name: string): void {
  const old = all.byName.get(name)
  if (old === undefined) return
  if (isComing(old)) all.coming.remove(old)
  all.bytes -= Buffer.byteLength(old.json)
  all.size -= old.json.length
  all.byName.delete(name)
}

export function putSchedule(all: Schedules, given: Schedule): void {
  // A snapshot drops undefined fields, which would change the order of the fields in later ones.
  const schedule = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Schedule
  removeSchedule(all, schedule.name)
  if (isComing(schedule)) all.coming.add(schedule)
  all.bytes += Buffer.byteLength(schedule.json)
  all.size += schedule.json.length
  all.byName.set(schedule.name, schedule)
}

/** For an erasure. @param key without it, all schedules of the channel go */
export function forgetSchedules(all: Schedules, channel: string, key?: string): void {
  for (const one of all.byName.values())
    if (one.channel === channel && (key === undefined || one.key === key)) removeSchedule(all, one.name)
}

export type StoredSchedules = { all: Omit<Schedule, 'at'>[]; readings: [number, Reading][] }

/** @returns undefined if there have never been any */
export function storeSchedules({ byName, readings }: Schedules): StoredSchedules | undefined {
  if (byName.size + readings.size === 0) return undefined
  return { all: [...byName.values()].map(({ at: _, ...stored }) => stored), readings: [...readings] }
}

export function restoreSchedules({ all, readings }: StoredSchedules): Schedules {
  const schedules = { ...createSchedules(), readings: new Map(readings) }
  for (const stored of all) putSchedule(schedules, { ...stored, at: 0 })
  return schedules
}
