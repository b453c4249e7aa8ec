/**
 * The table of a queue's settings. The request `queue.set`, the settings in the servers' state, the library's options
 * and the flags of `compasso queue set` are all derived from it. It is plain data without zod, so that the library and
 * the command's help can load it. "Add a setting to queues" in docs/internals/recipes.md lists the steps.
 *
 * A setting either has a `default`, and then every queue has it, or it is optional. The `empty` value of an optional
 * setting removes it, so the stored bytes of a queue without it do not change. A new setting exists from the feature
 * level `since` on. Stored events are applied by `default` and `empty`, so those must never change.
 */
import { LIMITS } from './limits.ts'
import { STORAGE_LIMITS } from './storage.ts'

/** The value that a queue stores for each kind of setting. */
type ValueByKind = {
  count: number
  /** In ms. Its flag takes seconds, or a number with a unit. */
  duration: number
  /** In ms. Its flag needs a unit, because the setting deletes data. */
  age: number
  switch: boolean
  rate: { max: number; per_ms: number }
  channel: string
}

export type SettingKind = keyof ValueByKind

/** The numbers that a request may give. With `orZero`, it may also give 0, although `least` is higher. */
export type Range = { least: number; most: number; orZero?: true }

/**
 * A release may tighten the limits of requests, so code that applies stored events must not depend on them. That code
 * reads this table, and therefore a `range` gets the limits as an argument.
 */
type RequestLimits = Record<'leaseMs' | 'timeoutMs', Range> & { maxAgeMs: number }

export type Setting = {
  /** The name in requests, replies and stored data. The table's key is the name of the library's option. */
  name: string
  /** For the reference and the JSON schema of `queue.set`, which add a default other than 0 or false. */
  description: string
  /** The flag of `compasso queue set`, and its line in `--help`. */
  flag: string
  help: string
} & (
  | { kind: 'count' | 'duration' | 'age'; range: (limits: RequestLimits) => Range }
  | { kind: 'switch'; helpForOff: string }
  | { kind: 'rate' | 'channel' }
) &
  ({ default: number | boolean } | { since?: number; empty: 0 | false | '' | { max: 0 } })

const ANY_COUNT: Range = { least: 0, most: Number.MAX_SAFE_INTEGER }

/**
 * The order of the entries reaches stored bytes and the positional parameters of `queue.set`, so a new entry goes at
 * the end. Editors show the comment of an entry to users of the library.
 */
export const QUEUE_SETTINGS = {
  /** A worker that is silent for this long loses its jobs. At first 30,000. */
  leaseMs: {
    name: 'lease_ms',
    kind: 'duration',
    range: ({ leaseMs }): Range => leaseMs,
    default: 30_000,
    description: 'how long a lease lasts unless it is extended, ms',
    flag: '--lease <seconds>',
    help: 'a worker that is silent for this long loses its jobs',
  },
  /** After how many attempts a job is dead. At first 15. */
  attempts: {
    name: 'attempts',
    kind: 'count',
    range: (): Range => ({ least: 0, most: 1_000_000 }),
    default: 15,
    description: 'after how many attempts a job is dead; 0 for no limit',
    flag: '--attempts <number>',
    help: 'a job is dead after this many attempts; 0 for no limit',
  },
  /** The pause after the first failure, which doubles each time. At first 1,000. */
  backoffMs: {
    name: 'backoff_ms',
    kind: 'duration',
    range: (): Range => ({ least: 0, most: 3_600_000 }),
    default: 1000,
    description: 'the pause after the first failure, ms; it doubles each time',
    flag: '--backoff <seconds>',
    help: 'the pause after a failure, doubled each time',
  },
  /** Whether all jobs run one after the other, in order. */
  serial: {
    name: 'serial',
    kind: 'switch',
    default: false,
    description: 'whether all jobs run one after the other, in order',
    flag: '--serial',
    help: 'run all jobs one after the other, in order',
    helpForOff: 'run jobs with different keys at the same time',
  },
  /** While this many jobs are open, further ones are refused with `full`. */
  limit: {
    name: 'limit',
    kind: 'count',
    range: (): Range => ANY_COUNT,
    default: 0,
    description: 'while this many jobs are open, further ones are refused; 0 for no limit',
    flag: '--limit <jobs>',
    help: 'refuse further jobs while this many are open; 0 for no limit',
  },
  /** Whether workers get no jobs. */
  paused: {
    name: 'paused',
    kind: 'switch',
    default: false,
    description: 'whether workers get no jobs',
    flag: '--paused',
    help: 'give workers no jobs',
    helpForOff: 'give workers jobs again',
  },
  /** An attempt fails after this time. */
  timeoutMs: {
    name: 'timeout_ms',
    kind: 'duration',
    range: ({ timeoutMs }): Range => ({ ...timeoutMs, orZero: true }),
    empty: 0,
    description: 'an attempt fails this long after its take, ms; 0 for no limit',
    flag: '--timeout <seconds>',
    help: 'an attempt fails after this time; 0 for no limit',
  },
  /** All workers together get at most `max` jobs in any `perMs`. */
  rate: {
    name: 'rate',
    kind: 'rate',
    empty: { max: 0 },
    description: 'at most max jobs are handed out in any period of per_ms, to all workers together',
    flag: '--rate <jobs/time>',
    help: 'hand out at most this many jobs in that time, such as 10/1s or 500/1h; 0 for no limit',
  },
  /** How many jobs all workers together may have at once. */
  concurrency: {
    name: 'concurrency',
    kind: 'count',
    range: (): Range => ANY_COUNT,
    empty: 0,
    description: 'at most this many jobs are leased at once; 0 for no limit',
    flag: '--concurrency <jobs>',
    help: 'lease at most this many jobs at once; 0 for no limit',
  },
  /** How many jobs with the same `key` may run at once. The keys then take turns, and their jobs keep no order. */
  perKey: {
    name: 'per_key',
    kind: 'count',
    range: (): Range => ({ least: 0, most: 1_000_000 }),
    empty: 0,
    description:
      'at most this many jobs of one key run at once, in any order, and the keys take turns; 0 for one at a time, in order',
    flag: '--per-key <jobs>',
    help: 'let keys take turns, each with at most this many jobs at once; 0 turns it off',
  },
  /** An existing channel that gets a job `{ queue, n, error }` whenever a job dies; '' for none. */
  deadTo: {
    name: 'dead_to',
    kind: 'channel',
    empty: '',
    description: 'the channel that gets a message for each job that dies; empty for none',
    flag: '--dead-to <channel>',
    help: 'report each dead job as a job in this channel; "" turns it off',
  },
  /** A dead job is dropped this long after its death. At first 0, which means never. */
  deadKeepMs: {
    name: 'dead_keep_ms',
    kind: 'age',
    range: ({ maxAgeMs }): Range => ({ least: 1000, most: maxAgeMs, orZero: true }),
    empty: 0,
    description: 'a dead job is dropped this long after its death, ms; 0 for never',
    flag: '--dead-keep <age>',
    help: 'drop a dead job this long after its death, such as 30d; 0 or "forever" turns it off',
  },
} as const satisfies Record<string, Setting>

type Table = typeof QUEUE_SETTINGS
type Entry = Table[keyof Table]

export type SettingName = Entry['name']

/** The entries in their order, each with the name of the library's option. */
export const SETTINGS: readonly (Setting & { name: SettingName; option: string })[] = Object.entries(
  QUEUE_SETTINGS,
).map(([option, setting]) => ({ ...setting, option }))

/** The settings of a queue, as the servers store and report them. For `attempts` and `limit`, 0 means no limit. */
export type Settings = {
  [Each in Extract<Entry, { default: unknown }> as Each['name']]: ValueByKind[Each['kind']]
} & { [Each in Extract<Entry, { empty: unknown }> as Each['name']]?: ValueByKind[Each['kind']] }

/** The stored values, except that a rate is spelt differently in requests and in the library. */
type GivenValue<Kind extends SettingKind, Rate> = Kind extends 'rate' ? Rate : ValueByKind[Kind]

/** What `queue.set` takes for each setting. */
export type SettingValues = {
  [Each in Entry as Each['name']]: GivenValue<Each['kind'], { max: number; per_ms?: number | null | undefined }>
}

/** What the library takes for each setting. */
export type SettingOptions = {
  -readonly [Option in keyof Table]?:
    | GivenValue<Table[Option]['kind'], { max: number; perMs: number } | { max: 0; perMs?: undefined }>
    | undefined
}

export function rangeOf({ range }: { range: (limits: RequestLimits) => Range }): Range {
  return range({ leaseMs: LIMITS.leaseMs, timeoutMs: LIMITS.timeoutMs, maxAgeMs: STORAGE_LIMITS.mostMs })
}
