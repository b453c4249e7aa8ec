/** The schedules in the state. They follow from their lines in `queues.jsonl`. */
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { Heap } from '../heap.ts'
import type { Timing } from './times.ts'

/** The value of `next` until a majority has said what time it is. */
export const UNPLANNED = 0

/** What a request says. `json` is the exact text of the payload. */
export type Plan = {
  channel: string
  timing: Timing
  json: string
  key?: string
  priority?: number
  overlap?: false
  /** With `until`, its jobs have a name: `dedupe`, or else that of the schedule. */
  dedupe?: string
  until?: 'taken' | 'closed'
  paused: boolean
}

/** A client's key. `key` is the public key in hex, which an older broker does not tell. */
export type Owner = { name: string; key?: string | undefined }

/** What a server's list of keys says of an owner's right to send to a channel. A `retired` key still has it. */
export type Standing = 'allowed' | 'retired' | 'denied' | 'removed' | 'unknown'

/** A job of a schedule. */
export type Run = { n: number; isUrgent: boolean }

/** The times that a job stands for: the first, and how many more. */
export type Span = { due: number; missed: number }

/** Where a schedule is among its times. Lower levels of rules store only `next`. */
export type Cursor = {
  /** Null if it has no further time. */
  next: number | null
  /** The local time of `next` (times.ts). */
  local?: number | undefined
  /** From this time on, it has followed the clocks without a jump (rewind.ts). */
  since?: number | undefined
}

export type Schedule = Plan &
  Cursor & {
    name: string
    /** The position of the last event that has changed it, and the `now` of that which has set it. */
    n: number
    setAt: number
    /** Where it was when the clocks went back. */
    left?: Cursor | undefined
    /** Null if it was set without a client's key, and missing if that was not recorded. */
    owner?: Owner | null | undefined
    /** It has added `count` jobs from `first` to `last`, and no worker had begun `first` meanwhile. */
    runs?: { first: Run; last: Run; count: number } | undefined
    /** Q52: the times that have fired, and whose job has not been stored. */
    owed?: Span | undefined
    /** The last time that has fired, and its job. */
    last: number | null
    job: number | null
    heapIndex: number
  }

/** A server has said at position `n` what its clock shows. */
export type Reading = { n: number; time: number }

export type Schedules = {
  /** By `idOf`, in the order of their last changes. */
  byId: Map<string, Schedule>
  /** The channels that have a schedule with each name. */
  channelsByName: Map<string, Set<string>>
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
  byId: new Map(),
  channelsByName: new Map(),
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

/**
 * Q50: schedules with one name on different channels do not affect each other.
 * No name has a control character, so ids sort by name, and then by channel.
 */
export const idOf = ({ name, channel }: { name: string; channel: string }): string => `${name}\n${channel}`

/** Takes the fields of a line, which may be anything. */
export const findSchedule = ({ byId }: Schedules, { schedule: name, channel }: Data): Schedule | undefined =>
  typeof name === 'string' && typeof channel === 'string' ? byId.get(idOf({ name, channel })) : undefined

export const channelsWith = ({ channelsByName }: Schedules, name: string): string[] =>
  [...(channelsByName.get(name) ?? [])].sort()

export function removeSchedule(all: Schedules, name: string, channel: string): void {
  const old = all.byId.get(idOf({ name, channel }))
  if (old === undefined) return
  if (isComing(old)) all.coming.remove(old)
  all.bytes -= Buffer.byteLength(old.json)
  all.size -= old.json.length
  all.byId.delete(idOf(old))
  const channels = all.channelsByName.get(name)!
  channels.delete(channel)
  if (channels.size === 0) all.channelsByName.delete(name)
}

export function putSchedule(all: Schedules, given: Schedule): void {
  // A snapshot drops undefined fields, which would change the order of the fields in later ones.
  const schedule = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Schedule
  const { name, channel } = schedule
  removeSchedule(all, name, channel)
  if (isComing(schedule)) all.coming.add(schedule)
  all.bytes += Buffer.byteLength(schedule.json)
  all.size += schedule.json.length
  all.byId.set(idOf(schedule), schedule)
  all.channelsByName.set(name, (all.channelsByName.get(name) ?? new Set<string>()).add(channel))
}

/** For an erasure. @param key without it, all schedules of the channel go */
export function forgetSchedules(all: Schedules, channel: string, key?: string): void {
  for (const one of all.byId.values())
    if (one.channel === channel && (key === undefined || one.key === key)) removeSchedule(all, one.name, channel)
}

/** For an erasure. @param channel without it, all schedules with the name go */
export function forgetSchedule(all: Schedules, name: string, channel?: string): void {
  for (const one of channel === undefined ? channelsWith(all, name) : [channel]) removeSchedule(all, name, one)
}

export type StoredSchedules = { all: Omit<Schedule, 'heapIndex'>[]; readings: [number, Reading][] }

/** @returns undefined if there have never been any */
export function storeSchedules({ byId, readings }: Schedules): StoredSchedules | undefined {
  if (byId.size + readings.size === 0) return undefined
  return { all: [...byId.values()].map(({ heapIndex: _, ...stored }) => stored), readings: [...readings] }
}

export function restoreSchedules({ all, readings }: StoredSchedules): Schedules {
  const schedules = { ...createSchedules(), readings: new Map(readings) }
  for (const stored of all) putSchedule(schedules, { ...stored, heapIndex: 0 })
  return schedules
}
