/** Hashes passwords with Argon2id on Node's thread pool. One hash runs at a time, so the disk keeps its threads. */
import { promisify } from 'node:util'
import { createRate } from '../../platform/base/rate.ts'
import { sodium } from '../../platform/keys/pair.ts'
import { refuse } from '../../protocol/errors.ts'
import { Refused } from '../own-request.ts'

/** OWASP's recommendation. Each hash records its own parameters, so they can be raised. */
const PASSES = 2
const MEMORY_BYTES = 19 << 20
const MAX_WAITING = 32
/** Wrong guesses at one password, on this server. */
const GUESSES = { burst: 10, perSecond: 0.1 }

const BUSY = refuse('unavailable', 'too many passwords are being checked; try again', 'overloaded')
const GUESSED = refuse('unauthorised', `too many wrong passwords for this name; wait ${1 / GUESSES.perSecond} seconds`)

/** Both functions may throw `Refused`, but not for the operator, whom guessers must not lock out. */
export type Hashing = {
  hash(password: string, isOperator: boolean): Promise<string>
  matches(hash: string, password: string, isOperator: boolean): Promise<boolean>
}

/** Keyboards differ in how they write accents. */
const bytesOf = (password: string): Buffer => Buffer.from(password.normalize('NFC'))

export function createHashing(): Hashing {
  const guesses = createRate(GUESSES)
  let waiting = 0
  let last: Promise<unknown> = Promise.resolve()
  const inTurn = <T>(isOperator: boolean, work: (stored: Buffer) => Promise<T>): Promise<T> => {
    if (!isOperator && waiting >= MAX_WAITING) throw new Refused(BUSY)
    waiting++
    const result = last.then(() => work(Buffer.alloc(sodium().crypto_pwhash_STRBYTES))).finally(() => waiting--)
    last = result.catch(() => {})
    return result
  }
  return {
    hash: (password, isOperator) =>
      inTurn(isOperator, async (stored) => {
        await promisify(sodium().crypto_pwhash_str_async)(stored, bytesOf(password), PASSES, MEMORY_BYTES)
        return stored.toString('latin1', 0, stored.indexOf(0))
      }),
    matches: (hash, password, isOperator) =>
      inTurn(isOperator, async (stored) => {
        if (!isOperator && !guesses.allows(hash)) throw new Refused(GUESSED)
        // The text must end with a zero byte.
        stored.write(hash, 0, stored.length - 1)
        const isRight = await promisify(sodium().crypto_pwhash_str_verify_async)(stored, bytesOf(password))
        if (!isRight && !isOperator) guesses.spend(hash)
        return isRight
      }),
  }
}
