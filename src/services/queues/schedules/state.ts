/** The schedules in the state. They follow from their lines in `queues.jsonl`. */
import { Heap } from '../heap.ts'
import type { Timing } from './times.ts'

/** The value of `next` until a majority has said what time it is. */
export const UNPLACED = 0

/** What a request says. `json` is the exact text of the payload. */
export type Plan = { channel: string; timing: Timing; json: string; key?: string; priority?: number; paused: boolean }

export type Schedule = Plan & {
  name: string
  /** The position of the last event that has changed it, and the `now` of that which has set it. */
  n: number
  setAt: number
  /** Null if it has no further time. */
  next: number | null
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
  /** The length of all payloads. */
  size: number
  /** The last of each rank. */
  readings: Map<number, Reading>
  /** How often each rank has fired since this state was loaded. No event or snapshot has it. */
  fired: Map<number, number>
}

export const createSchedules = (): Schedules => ({
  byName: new Map(),
  coming: new Heap((schedule: Schedule) => schedule.next!),
  size: 0,
  readings: new Map(),
  fired: new Map(),
})

const isComing = ({ paused, next }: Schedule): boolean => !paused && next !== null

export function removeSchedule(all: Schedules, name: string): void {
  const old = all.byName.get(name)
  if (old === undefined) return
  if (isComing(old)) all.coming.remove(old)
  all.size -= old.json.length
  all.byName.delete(name)
}

export function putSchedule(all: Schedules, schedule: Schedule): void {
  removeSchedule(all, schedule.name)
  if (isComing(schedule)) all.coming.add(schedule)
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
