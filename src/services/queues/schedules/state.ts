/**
 * The schedules in the replicated state: their types, their indexes, and their form in a snapshot. A schedule adds a
 * job to a channel at fixed times, which is called *firing*, and is identified by its name and channel. No single clock
 * is trusted, so the state also has each server's last *reading* of its clock, and a schedule fires when a majority has
 * reached its time. Events in `queues.jsonl` change all this.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { Heap } from '../heap.ts'
import type { Timing } from './times.ts'

/** The value of `next` in a new or changed schedule, until a majority of readings lets a server compute its time. */
export const UNPLANNED = 0

/** The settings of a schedule, as a request gives them. `json` is the exact text of its jobs' payload. */
export type Plan = {
  channel: string
  timing: Timing
  json: string
  key?: string
  priority?: number
  overlap?: false
  /** With `until`, its jobs have a deduplication name: `dedupe`, or else the schedule's name. */
  dedupe?: string
  until?: 'taken' | 'closed'
  paused: boolean
}

/** The client key that has set a schedule. `key` is the public key in hex, which a stored owner may lack. */
export type Owner = { name: string; key?: string | undefined }

/** What a server's list of keys says of an owner's right to send to a channel. A `retired` key still has it. */
export type Standing = 'allowed' | 'retired' | 'denied' | 'removed' | 'unknown'

/** A job of a schedule. */
export type Run = { n: number; isUrgent: boolean }

/** The times that a job stands for: the first, and how many more. */
export type Span = { due: number; missed: number }

/** Where a schedule is in the sequence of its times. A stored event may have only `next`. */
export type Cursor = {
  /** Null if it has no further time. */
  next: number | null
  /** What the clocks of the schedule's time zone show at `next` (times.ts). */
  local?: number | undefined
  /** From this time on, it has followed the clocks without a jump (rewind.ts). */
  since?: number | undefined
}

export type Schedule = Plan &
  Cursor & {
    name: string
    /** The position of the last event that has changed the schedule. */
    n: number
    /** The time of the request that last made it compute its times anew. */
    setAt: number
    /** The cursor that it left when it was set back after a correction of the clocks (rewind.ts). */
    left?: Cursor | undefined
    /** Null if it was set without a client's key, and missing if that was not recorded. */
    owner?: Owner | null | undefined
    /** Its jobs from `first` to `last`, `count` in all. No worker had begun `first` when `last` was added (runs.ts). */
    runs?: { first: Run; last: Run; count: number } | undefined
    /**
     * The times that have fired, but whose job has not been stored. The next job accounts for them (invariant Q52 in
     * ../README.md).
     */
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
  /** @internal The schedules that are not paused and have a next time, earliest first. */
  coming: Heap<Schedule>
  /** The total length of the payloads: `bytes` in bytes, and `size` in UTF-16 units. */
  bytes: number
  size: number
  /** Each server's last reading, by rank. */
  readings: Map<number, Reading>
  /** How often each rank has fired since this state was loaded. No event or snapshot has it. */
  fired: Map<number, number>
  /** Looks an owner up in this server's list of client keys. The lists may differ, so `apply` must not call this. */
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

/** The fields that a schedule's stored events carry, so that retention and the erasure of data can find them. */
export const namesOf = ({ name, channel, key }: Schedule): Data => ({
  schedule: name,
  channel,
  ...(key !== undefined && { key }),
})

const hasNextTime = ({ paused, next }: Schedule): boolean => !paused && next !== null

/**
 * The id includes the channel, so schedules with one name on different channels do not affect each other (Q50). No name
 * has a control character, so ids sort by name, and then by channel.
 */
export const idOf = ({ name, channel }: { name: string; channel: string }): string => `${name}\n${channel}`

/** Finds the schedule that an event names. The event's fields are unchecked, and may have any type. */
export const findSchedule = ({ byId }: Schedules, { schedule: name, channel }: Data): Schedule | undefined =>
  typeof name === 'string' && typeof channel === 'string' ? byId.get(idOf({ name, channel })) : undefined

export const channelsWith = ({ channelsByName }: Schedules, name: string): string[] =>
  [...(channelsByName.get(name) ?? [])].sort()

export function removeSchedule(schedules: Schedules, name: string, channel: string): void {
  const old = schedules.byId.get(idOf({ name, channel }))
  if (old === undefined) return
  if (hasNextTime(old)) schedules.coming.remove(old)
  schedules.bytes -= Buffer.byteLength(old.json)
  schedules.size -= old.json.length
  schedules.byId.delete(idOf(old))
  const channels = schedules.channelsByName.get(name)!
  channels.delete(channel)
  if (channels.size === 0) schedules.channelsByName.delete(name)
}

export function putSchedule(schedules: Schedules, given: Schedule): void {
  // A snapshot drops undefined fields, which would change the order of the fields in later ones.
  const schedule = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Schedule
  const { name, channel } = schedule
  removeSchedule(schedules, name, channel)
  if (hasNextTime(schedule)) schedules.coming.add(schedule)
  schedules.bytes += Buffer.byteLength(schedule.json)
  schedules.size += schedule.json.length
  schedules.byId.set(idOf(schedule), schedule)
  schedules.channelsByName.set(name, (schedules.channelsByName.get(name) ?? new Set<string>()).add(channel))
}

/** Removes the schedules of an erased channel, or only those whose jobs have an erased `key`. */
export function forgetSchedules(schedules: Schedules, channel: string, key?: string): void {
  for (const schedule of schedules.byId.values())
    if (schedule.channel === channel && (key === undefined || schedule.key === key))
      removeSchedule(schedules, schedule.name, channel)
}

/** Removes an erased schedule. Without `channel`, it removes all schedules with that name. */
export function forgetSchedule(schedules: Schedules, name: string, channel?: string): void {
  for (const channelName of channel === undefined ? channelsWith(schedules, name) : [channel])
    removeSchedule(schedules, name, channelName)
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
