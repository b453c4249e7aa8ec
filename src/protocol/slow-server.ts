/**
 * A server tells the brokers when its disk becomes slower than the others', and when that ends. The message has the
 * form of a wake (park.ts) without a count.
 */
import { encode } from './msgpack/codec.ts'
import { WAKE } from './park.ts'

const SLOW = Buffer.from(encode({ slow: true }))
const USUAL = Buffer.from(encode({ slow: false }))

export const writePace = (isSlow: boolean): Buffer[] => [WAKE, isSlow ? SLOW : USUAL]

/** Reads the second frame of a wake. @returns whether its server is slow; null for a real wake */
export const readPace = (body: Buffer): boolean | null => (body.equals(SLOW) ? true : body.equals(USUAL) ? false : null)
