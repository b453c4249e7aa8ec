/** Puts large values together from the lines of their pieces. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Large } from '../../../src/protocol/large.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from './records.ts'

/** The bytes of a payload in a line, as an AMQP consumer gets them. */
export function bodyOf(payload: unknown): Buffer {
  const binary = (payload as Data | null)?.$bin as string | undefined
  if (binary !== undefined) return Buffer.from(binary, 'base64')
  return Buffer.from(typeof payload === 'string' ? payload : JSON.stringify(payload))
}

export class Pieces {
  readonly #unnamed = new Map<number, Line>()

  add(line: Line): void {
    this.#unnamed.set(line.n, line)
  }

  /** H1: call this once for each line with a large payload. */
  join({ n, channel, large }: Line): Buffer {
    const parts = (large as Large).pieces.map((position) => {
      const piece = this.#unnamed.get(position)
      if (piece?.channel !== channel) fail('wrong', `message ${n} names piece ${position}, which is not its own`)
      this.#unnamed.delete(position)
      return bodyOf(piece!.payload)
    })
    return Buffer.concat(parts)
  }
}
