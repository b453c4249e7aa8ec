/**
 * The bounds by which events and stored lines are read. A start applies old lines again, so a change here would change
 * what they did, and needs a new feature level. Requests have limits and checks of their own, which any release may
 * make stricter. `unit/server/frozen` fails if a reader of events uses one of those.
 */
export const FROZEN = {
  depth: 16,
  payloadDepth: 10,
  idLength: 64,
  nameLength: 64,
  keyLength: 128,
  priority: 255,
  queues: 10_000,
  jobsInMemory: 200_000,
  leaseJobs: 1000,
  leaseBytes: 384 * 1024,
  leaseMs: { least: 1000, most: 12 * 3_600_000 },
  timeoutMs: { least: 1000, most: 30 * 86_400_000 },
  ratePerMs: 30 * 86_400_000,
  large: { bytes: 16 << 20, pieces: 512 },
  schedules: 10_000,
  scheduleBytes: 8 << 20,
  everyMs: { least: 1000, most: 400 * 86_400_000 },
  challengeMs: 2000,
  routes: { count: 120_000, bytes: 24 << 20 },
  playlistsOfUser: 50,
  playlistTracks: 200,
  served: { names: 1000, summaryLength: 256, schemaBytes: 16 * 1024, schemaDepth: 10 },
  storage: {
    policies: 20_000,
    askedPolicies: 19_000,
    openErasures: 1000,
    receipts: 1000,
    leastMs: 3_600_000,
    leastBytes: 1 << 20,
    mostMs: 100 * 365 * 86_400_000,
  },
} as const

const UNPRINTABLE = /[\p{Cc}\u2028\u2029\u200e\u200f\u202a-\u202e\u2066-\u2069]/u

const isPrintable = (text: unknown, most: number): text is string =>
  typeof text === 'string' && text.length > 0 && text.length <= most && text.isWellFormed() && !UNPRINTABLE.test(text)

export const isStoredId = (id: unknown): boolean => isPrintable(id, FROZEN.idLength)

export const isStoredName = (name: unknown): boolean =>
  isPrintable(name, FROZEN.nameLength) && !/^(?:replica|servers)/.test(name)

export const isStoredServiceName = (name: unknown): boolean =>
  typeof name === 'string' && /^(?!rpc\.)[a-z][a-z0-9_.-]{0,63}$/.test(name)

/** The deadline of a wait without a time-out. It is the last second of the year 9999, so a job may be due then. */
export const NEVER = 253_402_300_799_000
