/**
 * Generates ULIDs, which the client uses as the ids of its requests. A ULID has 48 bits of time and 80 random bits, as
 * 26 characters in Crockford's base 32. The ULIDs of one generator sort in the order of their creation.
 */
import { randomFillSync } from 'node:crypto'
import { perProcess } from '../../platform/base/per-process.ts'

const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ'
/** All 1,024 pairs of digits, so that the counter is converted with three look-ups. */
const PAIRS = Array.from({ length: 32 ** 2 }, (_, i) => DIGITS[i >> 5]! + DIGITS[i & 31]!)
const COUNTER_END = 2 ** 30
const RANDOM_BYTES = 14
const POOL_BYTES = 1024 * RANDOM_BYTES
/** Random bytes are generated in advance, because a call of the system's generator takes longer than all the rest. */
const pool = perProcess(() => ({ bytes: Buffer.alloc(POOL_BYTES), used: POOL_BYTES }))

/**
 * Creates a generator.
 * @returns a function that takes the time in milliseconds, and returns the next ULID. A step back in time is ignored.
 */
export function createUlids(): (now: number) => string {
  let time = -1
  /** The time and the first 50 random bits. The last 30 bits are a counter, with a random start in each millisecond. */
  let prefix = ''
  let counter = 0
  return (now) => {
    if (now > time) {
      time = now
      const random = nextRandom()
      prefix = timeDigits(now) + randomDigits(random.subarray(0, 10))
      // The counter's highest bit starts as 0, so that at least half a billion ULIDs fit into each millisecond.
      counter = random.readUInt32BE(10) >>> 3
    } else if (++counter === COUNTER_END) {
      time++
      counter = 0
      prefix = timeDigits(time) + prefix.slice(10)
    }
    return prefix + (PAIRS[counter >> 20]! + PAIRS[(counter >> 10) & 1023] + PAIRS[counter & 1023])
  }
}

function nextRandom(): Buffer {
  if (pool.used === POOL_BYTES) {
    randomFillSync(pool.bytes)
    pool.used = 0
  }
  pool.used += RANDOM_BYTES
  return pool.bytes.subarray(pool.used - RANDOM_BYTES, pool.used)
}

function timeDigits(ms: number): string {
  let digits = ''
  for (let rest = ms, i = 0; i < 10; i++) {
    digits = DIGITS[rest % 32] + digits
    rest = Math.floor(rest / 32)
  }
  return digits
}

function randomDigits(random: Uint8Array): string {
  let digits = ''
  for (const byte of random) digits += DIGITS[byte & 31]
  return digits
}
