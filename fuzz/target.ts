/** A decoder under test. */
import type { Format } from './formats.ts'

export type Target = {
  format: Format
  /** Valid inputs, from which the others are made. */
  samples: readonly Buffer[]
  /**
   * Does with the input what the decoder's real caller does, and catches only what that caller catches.
   * @returns whether the input was accepted
   */
  read(input: Buffer): boolean | Promise<boolean>
}

/** Name → a function that makes the target. A module of targets exports this as `TARGETS`. */
export type Targets = Record<string, () => Target>

/** For a decoder that refuses by throwing. @returns undefined if it throws this kind of error */
export function unless<T>(refusal: new (...args: never[]) => Error, read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof refusal) return undefined
    throw error
  }
}
