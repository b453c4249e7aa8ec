/**
 * The *id window* remembers the request ids of the last million events, each with its outcome, so that a repeated
 * request gets the first answer and has no second effect (invariant R9 in docs/internals/replication.md).
 *
 * It is a ring of 64-bit hashes (`hi`, `lo`), in which the event at position n has the slot n modulo the capacity. A
 * hash table with linear probing finds the slot of a hash. To avoid allocations, a look-up leaves its hash in
 * `scratch`, and the functions that change the window work on that hash. Each new event overwrites the slot of the
 * event a million positions before it.
 *
 * A slot also has the fingerprint of its request. A look-up with another fingerprint gives OF_OTHER (reused-ids.ts).
 */
import { ERROR_CODES, type ErrorCode } from '../../protocol/errors.ts'
import { type Hash, hashText } from '../../protocol/hash.ts'
import { DUPLICATE, type ParsedLine, REFUSALS } from '../records/lines.ts'

/**
 * Must be raised when the output of `encodeWindow` changes: how ids are hashed, how outcomes are numbered, or how many
 * slots there are. The state file of a snapshot (compaction/state-file.ts) then needs a reader for the old format.
 */
export const WINDOW_FORMAT = 2

/** Format 1 has no fingerprints. It ends with an outcome, which is never 0, and format 2 ends with an extra 0. */
export const formatOfWindow = (encoded: Uint8Array): number => (encoded.at(-1) === 0 ? 2 : 1)

export const WINDOW_POSITIONS = 1_000_000

/**
 * An outcome is one byte: 0 for none, 1 for success, 2 + the index in ERROR_CODES for a refusal.
 *
 * There are two kinds of refusal. An ordered event may turn out to have no effect, and that is final. Or a server
 * refuses a request before it becomes an event, and stores only that refusal, in the log REFUSALS, so that a later copy
 * of the request is refused too. Such a *recorded* refusal has 128 added. It is the weaker kind, because another server
 * may have accepted a copy at the same time, and that copy's outcome then replaces it (invariant R10).
 */
export const NO_OUTCOME = 0
export const SUCCESS = 1
const RECORDED = 128
/** Never stored: the id is that of another request. RECORDED is added if that has only a recorded refusal. */
export const OF_OTHER = 127

export const refusalOutcome = (code: ErrorCode): number => 2 + ERROR_CODES.indexOf(code)
export const recorded = (outcome: number): number => outcome | RECORDED
export const isRecorded = (outcome: number): boolean => outcome >= RECORDED
export const isOfOther = (outcome: number): boolean => (outcome & ~RECORDED) === OF_OTHER

/** The error code of a refusal, recorded or not; null for other outcomes. */
export const codeOf = (outcome: number): ErrorCode | null => ERROR_CODES[(outcome & ~RECORDED) - 2] ?? null

export type Window = {
  capacity: number
  hi: Uint32Array
  lo: Uint32Array
  outcome: Uint8Array
  /** 0 in a slot without an id. */
  fingerprints: Uint32Array
  /**
   * The hash table. The bits of an entry within `mask` are its ring slot + 1, or 0 if it is empty. The bits above
   * `mask` repeat a part of the id's hash. So a search can skip most other ids without reading the ring, which is too
   * large for the CPU's caches.
   */
  table: Int32Array
  mask: number
  scratch: Hash & { fingerprint: number }
}

export function createWindow(capacity: number = WINDOW_POSITIONS): Window {
  const size = 2 ** Math.ceil(Math.log2(capacity * 2))
  return {
    capacity,
    hi: new Uint32Array(capacity),
    lo: new Uint32Array(capacity),
    outcome: new Uint8Array(capacity),
    fingerprints: new Uint32Array(capacity),
    table: new Int32Array(size),
    mask: size - 1,
    scratch: { hi: 0, lo: 0, fingerprint: 0 },
  }
}

/** The number of slots in an output of `encodeWindow`. It has a fraction if the length is impossible. */
const slotsOf = (bytes: number, format: number): number =>
  format === 1 ? bytes / (4 + 4 + 1) : (bytes - 1) / (4 + 4 + 1 + 4)

/**
 * Everything that a window remembers, for `readWindow`: the slots up to the last one with an id. A window without
 * fingerprints has format 1, so servers of all releases make the same bytes of it (U4).
 */
export function encodeWindow(window: Window): Uint8Array[] {
  let slots = window.outcome.length
  while (slots > 0 && window.outcome[slots - 1] === NO_OUTCOME) slots--
  return partsOf(window, slots, window.fingerprints.subarray(0, slots).some(Boolean) ? 2 : 1)
}

function partsOf({ hi, lo, outcome, fingerprints }: Window, slots: number, format: number): Uint8Array[] {
  const bytesOf = ({ buffer, BYTES_PER_ELEMENT }: Uint8Array | Uint32Array): Uint8Array =>
    new Uint8Array(buffer, 0, slots * BYTES_PER_ELEMENT)
  const parts = [hi, lo, outcome].map(bytesOf)
  return format === 1 ? parts : [...parts, bytesOf(fingerprints), new Uint8Array(1)]
}

/**
 * Makes a window from the output of `encodeWindow`, with its parts joined. The capacity must be the same as before.
 * @returns null if the length is impossible
 */
export function readWindow(capacity: number, encoded: Uint8Array | EncodedWindow): Window | null {
  const window = readRing(capacity, encoded)
  if (window === null) return null
  for (let slot = 0; slot < capacity; slot++) if (window.outcome[slot] !== NO_OUTCOME) addToTable(window, slot)
  return window
}

/** Like `readWindow`, without the costly hash table. The result can be encoded again, but not searched or advanced. */
export function readRing(capacity: number, encoded: Uint8Array | EncodedWindow): Window | null {
  const { bytes, format, read } = encoded instanceof Uint8Array ? inMemory(encoded) : encoded
  const slots = slotsOf(bytes, format)
  if (!Number.isInteger(slots) || slots > capacity) return null
  const window = createWindow(capacity)
  let at = 0
  for (const part of partsOf(window, slots, format)) {
    for (let from = 0; from < part.length; from += BYTES_AT_ONCE)
      part.set(read(at + from, at + Math.min(part.length, from + BYTES_AT_ONCE)), from)
    at += part.length
  }
  return window
}

/** An output of `encodeWindow` that is read in parts, because a small container has no room for another copy. */
export type EncodedWindow = { bytes: number; format: number; read(from: number, to: number): Uint8Array }

const inMemory = (encoded: Uint8Array): EncodedWindow => ({
  bytes: encoded.length,
  format: formatOfWindow(encoded),
  read: (from, to) => encoded.subarray(from, to),
})

const NO_WINDOW = inMemory(new Uint8Array())
const SLOTS_AT_ONCE = 1 << 17
const BYTES_AT_ONCE = 4 * SLOTS_AT_ONCE

/**
 * A slot without an id keeps an old hash, which depends on the server's restarts, and which `encodeWindow` includes.
 * This gives each such slot the hash that it has in an earlier output of `encodeWindow`.
 */
export function copyUnusedSlots({ capacity, hi, lo, outcome }: Window, earlier: EncodedWindow = NO_WINDOW): void {
  const slots = slotsOf(earlier.bytes, earlier.format)
  const hashes = new Uint32Array(Math.min(capacity, SLOTS_AT_ONCE))
  // A full window has few unused slots, so the parts without one are not read.
  for (const [part, own] of [hi, lo].entries())
    for (let first = outcome.indexOf(NO_OUTCOME), last = 0; first >= 0; first = outcome.indexOf(NO_OUTCOME, last)) {
      last = outcome.lastIndexOf(NO_OUTCOME, Math.min(capacity, first + hashes.length) - 1) + 1
      hashes.fill(0)
      if (first < slots)
        new Uint8Array(hashes.buffer).set(
          earlier.read(4 * (part * slots + first), 4 * (part * slots + Math.min(last, slots))),
        )
      for (let slot = first; slot < last; slot++) if (outcome[slot] === NO_OUTCOME) own[slot] = hashes[slot - first]!
    }
}

/** The outcome of an id, NO_OUTCOME or OF_OTHER. Leaves the id's hash and the fingerprint in `scratch`. */
export function findId(window: Window, id: string, fingerprint = 0): number {
  hashText(id, window.scratch)
  return findHash(window, window.scratch.hi, window.scratch.lo, fingerprint)
}

/** Like `findId`, for the hash of an id, with or without sign. */
export function findHash(window: Window, hi: number, lo: number, fingerprint = 0): number {
  window.scratch.hi = hi >>> 0
  window.scratch.lo = lo >>> 0
  window.scratch.fingerprint = fingerprint
  const slot = slotOf(window)
  if (slot < 0) return NO_OUTCOME
  const outcome = window.outcome[slot]!
  return isSameRequest(window.fingerprints[slot]!, fingerprint) ? outcome : OF_OTHER | (outcome & RECORDED)
}

export const isSameRequest = (fingerprint: number, other: number): boolean =>
  fingerprint === other || fingerprint === 0 || other === 0

/** The position of the id of the last `findId`, which must have found it. */
export function positionOfId(window: Window, newestPosition: number): number {
  return newestPosition - ((newestPosition - slotOf(window)) % window.capacity)
}

/**
 * The ring slot of the hash in `scratch`, or -1. If no slot of that id has the fingerprint, it is the highest, because
 * the order of the table differs between servers.
 */
function slotOf(window: Window): number {
  const { table, mask, scratch } = window
  const { hi, lo, fingerprint } = scratch
  let highest = -1
  for (let at = lo & mask; ; at = (at + 1) & mask) {
    const entry = table[at]!
    if (entry === 0) return highest
    if (((entry ^ hi) & ~mask) !== 0) continue
    const slot = (entry & mask) - 1
    if (window.lo[slot] !== lo || window.hi[slot] !== hi) continue
    if (window.fingerprints[slot] === fingerprint) return slot
    highest = Math.max(highest, slot)
  }
}

/** Forgets the id of the last `findId`, which must have found it, so that the id can get another outcome. */
export function forgetId(window: Window): void {
  const slot = slotOf(window)
  removeFromTable(window, slot)
  window.outcome[slot] = NO_OUTCOME
  window.fingerprints[slot] = 0
}

/**
 * Records the outcome that an event gives its id. Positions may come in any order, as long as none has left the window:
 * an accepted request replaces a recorded refusal of its id, whichever is recorded first.
 */
export function rememberId(window: Window, id: string, position: number, outcome: number, fingerprint = 0): void {
  remember(window, findId(window, id, fingerprint), position, outcome)
}

/** Like `rememberId`, for the id that was looked up last and has `knownOutcome` so far. */
export function remember(window: Window, knownOutcome: number, position: number, outcome: number): void {
  // A recorded refusal never replaces an outcome, and any other outcome replaces a recorded refusal.
  const isOutweighed = isRecorded(outcome) && knownOutcome !== NO_OUTCOME
  if (isRecorded(knownOutcome) && outcome !== NO_OUTCOME && !isOutweighed) forgetId(window)
  advance(window, position, isOutweighed ? NO_OUTCOME : outcome)
}

/**
 * Moves the window on to a position, and stores the outcome there for the id of the last `findId`, whose hash is in
 * `scratch`. With NO_OUTCOME, nothing is stored.
 */
export function advance(window: Window, position: number, outcome: number): void {
  const slot = position % window.capacity
  if (window.outcome[slot] !== NO_OUTCOME) removeFromTable(window, slot)
  window.outcome[slot] = outcome
  window.fingerprints[slot] = outcome === NO_OUTCOME ? 0 : window.scratch.fingerprint
  if (outcome === NO_OUTCOME) return
  const { hi, lo } = window.scratch
  window.hi[slot] = hi
  window.lo[slot] = lo
  addToTable(window, slot)
}

function addToTable({ table, mask, hi, lo }: Window, slot: number): void {
  let at = lo[slot]! & mask
  while (table[at] !== 0) at = (at + 1) & mask
  table[at] = (slot + 1) | (hi[slot]! & ~mask)
}

function removeFromTable(window: Window, slot: number): void {
  const { table, mask, lo } = window
  let hole = lo[slot]! & mask
  while ((table[hole]! & mask) !== slot + 1) hole = (hole + 1) & mask
  // Close the gap (Knuth 6.4, algorithm R): move back the entries that a search would miss because it ends at the gap.
  for (let at = (hole + 1) & mask; table[at] !== 0; at = (at + 1) & mask) {
    const home = lo[(table[at]! & mask) - 1]! & mask
    if (((at - home) & mask) >= ((at - hole) & mask)) {
      table[hole] = table[at]!
      hole = at
    }
  }
  table[hole] = 0
}

/**
 * The outcome of the first event of an id.
 * @param code why it has no effect, or null
 */
export function outcomeOfFirst(log: string, code: ErrorCode | null): number {
  if (code === null) return SUCCESS
  // The queues turn down some events only because a compaction is under way. Such an id stays free for the retry.
  if (code === 'unavailable' && log === 'queues') return NO_OUTCOME
  return log === REFUSALS ? recorded(refusalOutcome(code)) : refusalOutcome(code)
}

/** The outcome that a public line stands for. */
export const outcomeOfLine = ({ skipped, log }: ParsedLine): number =>
  skipped === DUPLICATE ? NO_OUTCOME : outcomeOfFirst(log, skipped as ErrorCode | null)
