/**
 * Frees the buffers of long messages early. V8 collects young objects when they have filled their space, which the small
 * objects of large buffers take long to do. By then the buffers have made it collect the whole heap instead, many times a
 * second. So our own processes ask for a collection of the young objects after some megabytes of traffic.
 */

const SWEEP_BYTES = Number(process.env.SWEEP ?? 8) << 20

let collectYoung: (() => void) | null = null
let traffic = 0

/** Without this call nothing is collected, as befits a program that only uses the client library. */
export function sweepWith(collect: () => void): void {
  collectYoung = collect
}

/** Counts bytes that were sent or received. */
export function noteTraffic(bytes: number): void {
  traffic += bytes
  if (traffic < SWEEP_BYTES) return
  traffic = 0
  if (collectYoung !== null) setImmediate(collectYoung)
}
