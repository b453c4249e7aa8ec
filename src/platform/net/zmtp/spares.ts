/**
 * Memory in which long messages are packed for writing, shared by all connections. New memory for each write would make
 * V8 collect the whole heap many times a second. A spare belongs to one connection until the kernel has taken its
 * bytes, or the connection has ended. Nothing that is received is ever in a spare.
 *
 * On the workload `publish-64k` of `npm run bench`, clients and brokers need about 15 % more CPU time without spares.
 */

/** For fewer bytes, new memory costs little. */
const SPARE_FROM = 16 * 1024
const SPARE_BYTES = 1 << 20
/** If slow readers hold all of these, the other connections use new memory. */
const MAX_SPARES = 4

const free: Buffer[] = []
let made = 0

/** @returns null if there is no spare, or none is suited to this size */
export function takeSpare(size: number): Buffer | null {
  if (size < SPARE_FROM || size > SPARE_BYTES) return null
  if (free.length > 0 || made === MAX_SPARES) return free.pop() ?? null
  made++
  return Buffer.allocUnsafeSlow(SPARE_BYTES)
}

export function returnSpare(spare: Buffer): void {
  free.push(spare)
}
