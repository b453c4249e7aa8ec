/** What the servers agree on about forgetting: rules, erasures and cuts. docs/storage.md explains them. */

/** The public file of these events. */
export const CUTS_LOG = 'cuts'

/** How long, and how many bytes of lines, a channel or a file keeps. 0 is no limit. `asked`: by `queue.set`. */
export type Rule = { ms: number; bytes: number; asked?: true }

/** The files that can have a rule of their own. */
export const RULED_FILES = ['messages', 'plays', 'skipped'] as const
export type RuledFile = (typeof RULED_FILES)[number]

export type Rules = {
  channels: Map<string, Rule>
  /** For channels without a rule of their own. */
  default: Rule | null
  files: Partial<Record<RuledFile, Rule>>
}

export const STORAGE_LIMITS = {
  rules: 10_000,
  /** With this many rules, programs can add none, so that an operator still can. */
  askedRules: 9000,
  openErasures: 1000,
  receipts: 1000,
  leastMs: 3_600_000,
  mostMs: 100 * 365 * 86_400_000,
} as const

/**
 * What an erasure removes. Names are spelt as in the files. The server adds `request`, the `id` of the message's line,
 * so that its repeats are found even if that line expires first.
 */
export type Subject =
  | { kind: 'message'; message: number; request?: string }
  | { kind: 'key'; channel: string; key: string }
  | { kind: 'channel'; channel: string }
  | { kind: 'user'; user: string }

/** An erasure whose lines may still be in the files. Its number `n` is the position of its event. */
export type Erasure = {
  n: number
  time: number
  kind: Subject['kind']
  /** Null in the snapshot of the cut that has removed the last line. */
  subject: Subject | null
  /** Lines up to this position go. It is 0 until a cut has taken the erasure up, and so long the subject is closed. */
  upTo: number
}

/** An erasure whose lines an agreed cut has removed. It names no subject. */
export type Receipt = Pick<Erasure, 'n' | 'time' | 'kind'> & {
  cut: number
  lines: number
  /** The ranks that have removed every trace, with the time; that have not; and that were forgotten before they did. */
  clean: [rank: number, time: number][]
  waiting: number[]
  forgotten: number[]
}

/** The fields of the event `cut`. With the files and the state at that event, they decide what a build makes. */
export type Proposal = {
  cut: number
  /** The cut of the base from which it is built; 0 for none. */
  after: number
  /** Ages count from this time. */
  now: number
  /** A majority of these must build it. */
  ranks: number[]
  /** Every server that can write knows of the erasures up to this position. */
  known: number
  /** How many bytes of pieces may be written, and how large a piece is. */
  room: number
  piece: number
  /** Whether sizes are met exactly, and a piece is rewritten for a single expired line. */
  eager: boolean
}

/** A cut at position `n` that is not agreed yet. */
export type Cut = Proposal & { n: number; built: { rank: number; sha256: string; time: number }[] }

/** An agreed cut, with the SHA-256 of its manifest. */
export type Base = { cut: number; after: number; n: number; sha256: string; time: number }

export type Storage = {
  rules: Rules
  /** The position of the last event that may have made a rule stricter. */
  ruledAt: number
  /** The number of the last cut, agreed or not. */
  cuts: number
  pending: Cut | null
  /** How many cuts in a row were replaced because they were not agreed in time. */
  misses: number
  /** The last agreed cuts, oldest first. */
  bases: Base[]
  /** Positions and times of agreed cuts since there are rules. A line is as old as the first of them after it. */
  calendar: [n: number, time: number][]
  open: Erasure[]
  receipts: Receipt[]
  /** Erasures that have a receipt, until this server's own files are without their lines. It is in no snapshot. */
  lingering: (Erasure & { cut: number })[]
}

export type StorageState = { storage: Storage }

/** What queues keep from expiring (K6). */
export type Holds = {
  /** For each channel with queues, the position up to which all of them have loaded it. */
  loaded: Map<string, number>
  /** For each public file, the positions of the lines that open jobs need. */
  pinned: Map<string, Set<number>>
}

/** How the core finds these in an application's state. */
export type Forgetting<State = unknown> = { storage(state: State): Storage; holds(state: State): Holds }

export const createStorage = (): Storage => ({
  rules: { channels: new Map(), default: null, files: {} },
  ruledAt: 0,
  cuts: 0,
  pending: null,
  misses: 0,
  bases: [],
  calendar: [],
  open: [],
  receipts: [],
  lingering: [],
})

export const isLimit = (rule: Rule | null | undefined): rule is Rule => rule != null && rule.ms + rule.bytes > 0

export const ruleOf = (rules: Rules, channel: string): Rule | null => rules.channels.get(channel) ?? rules.default

/** All rules that remove anything. */
export const limitsOf = ({ channels, default: other, files }: Rules): Rule[] =>
  [...channels.values(), other, ...Object.values(files)].filter(isLimit)

export function hasLimits({ channels, default: other, files }: Rules): boolean {
  for (const rule of channels.values()) if (isLimit(rule)) return true
  return isLimit(other) || Object.values(files).some(isLimit)
}

/** Call this before a rule is set. After a time without rules, no cuts have dated the lines. */
export function beginRule(storage: Storage): void {
  if (!hasLimits(storage.rules)) storage.calendar = []
}

/** Whether the cut that is under way may remove messages of a channel after a position. It knows no later queue. */
export const mayExpire = ({ pending, rules }: Storage, channel: string, after: number): boolean =>
  pending !== null && after < pending.n && isLimit(ruleOf(rules, channel))
