/**
 * The frame that the broker puts between a client's identity and the empty delimiter. It has the broker's own number
 * for the request and its Lamport clock. A REP worker returns the frame unchanged; our servers put their own clock into
 * it.
 *
 * Layout, 24 bytes big-endian: the broker's boot id (8), the request number (8), the clock (8). The request number uses
 * 53 of its 64 bits. The highest bit says that the worker may hand the request back, by replying with an empty body.
 * The broker then gives it to another worker. The next bit says that it may park the request, and the third that the
 * broker takes wakes (park.ts). The fourth says that the frame before the stamp names the caller (caller.ts), and
 * the fifth that the client has neither a key nor a login.
 */
export const STAMP_BYTES = 24

/**
 * Makes a stamp.
 * @param boot 8 random bytes, drawn when the broker started
 * @param number 1, 2, 3 …
 * @param clock the broker's Lamport clock
 * @param returnable whether the worker may hand the request back
 */
export function writeStamp(boot: Uint8Array, number: number, clock: number, returnable = false): Buffer {
  const stamp = Buffer.allocUnsafe(STAMP_BYTES)
  stamp.set(boot.subarray(0, 8), 0)
  writeUint53(stamp, 8, number)
  writeUint53(stamp, 16, clock)
  if (returnable) stamp[8] = RETURNABLE
  return stamp
}

const RETURNABLE = 0x80
const PARKABLE = 0x40
const TAKES_WAKES = 0x20
const HAS_CALLER = 0x10
const IS_GUEST = 0x08
export const isGuest = (stamp: Uint8Array): boolean => (stamp[8]! & IS_GUEST) !== 0
export const mayHandBack = (stamp: Uint8Array): boolean => (stamp[8]! & RETURNABLE) !== 0
export const mayPark = (stamp: Uint8Array): boolean => (stamp[8]! & PARKABLE) !== 0
export const takesWakes = (stamp: Uint8Array): boolean => (stamp[8]! & TAKES_WAKES) !== 0
export const hasCaller = (stamp: Uint8Array): boolean => (stamp[8]! & HAS_CALLER) !== 0

export function markGuest(stamp: Buffer): void {
  stamp[8] = stamp[8]! | IS_GUEST
}

export function markCaller(stamp: Buffer): void {
  stamp[8] = stamp[8]! | HAS_CALLER
}

/** Marks a stamp for a server: the broker takes wakes, and may allow the request to be parked. */
export function offerParking(stamp: Buffer, isParkable: boolean): void {
  stamp[8] = stamp[8]! | TAKES_WAKES | (isParkable ? PARKABLE : 0)
}

/** Whether a frame has the length of a stamp. Its clock is checked by `stampClock`. */
export const isStamp = (frame: Uint8Array): boolean => frame.length === STAMP_BYTES

export const stampNumber = (stamp: Uint8Array): number => readUint53(stamp, 8, 0x1fffff)

/** The Lamport clock in a stamp, or 0 if it is not a safe integer. */
export function stampClock(stamp: Uint8Array): number {
  const clock = readUint53(stamp, 16)
  return Number.isSafeInteger(clock) ? clock : 0
}

/** Whether a stamp was made by the broker with this boot id. */
export function stampedBy(stamp: Uint8Array, boot: Uint8Array): boolean {
  for (let i = 0; i < 8; i++) if (stamp[i] !== boot[i]) return false
  return true
}

/** The same stamp with another clock, for a server's reply. */
export function restamp(stamp: Uint8Array, clock: number): Buffer {
  const copy = Buffer.allocUnsafe(STAMP_BYTES)
  copy.set(stamp)
  writeUint53(copy, 16, clock)
  return copy
}

/** The id of a request that was sent without one. The same request from the broker has the same id on every server. */
export function stampId(stamp: Uint8Array, index: number): string {
  const boot = Buffer.from(stamp.buffer, stamp.byteOffset, 8).toString('hex')
  return `~${boot}-${stampNumber(stamp).toString(36)}${index === 0 ? '' : `.${index}`}`
}

/** Whether an id has the form of `stampId`. Such ids are predictable, so a client could use up those of others. */
export const isStampId = (id: string): boolean => id[0] === '~' && /^~[0-9a-f]{16}-/.test(id)

function writeUint53(frame: Buffer, at: number, value: number): void {
  frame.writeUInt32BE(Math.floor(value / 2 ** 32), at)
  frame.writeUInt32BE(value % 2 ** 32, at + 4)
}

/** @param mask the bits of the upper 32 that belong to the number */
function readUint53(frame: Uint8Array, at: number, mask = 0xffffffff): number {
  const view = new DataView(frame.buffer, frame.byteOffset)
  return ((view.getUint32(at) & mask) >>> 0) * 2 ** 32 + view.getUint32(at + 4)
}
