/** The load before the first round, during which V8 compiles. */

/** In seconds. With queues, V8 goes on compiling for about half a minute. */
export const WARM_UP = { plain: 3, queues: 30 }

/** Puts load on a system for about this long. A load of long messages ends earlier. */
export type TimedLoad = (seconds: number) => Promise<{ seconds: number }>

/**
 * Runs rounds that do not count, until each system has been under load for `seconds`. So a drain knows its rate before
 * its first round. The systems take turns, so that none of them idles for a minute after its warm-up.
 */
export async function warmUp(loads: readonly TimedLoad[], seconds: number, roundSeconds: number): Promise<void> {
  let cold = loads.map((load) => ({ load, left: seconds }))
  while (cold.length > 0) {
    for (const one of cold) one.left -= (await one.load(Math.min(Math.ceil(one.left), roundSeconds))).seconds
    cold = cold.filter(({ left }) => left > 0)
  }
}
