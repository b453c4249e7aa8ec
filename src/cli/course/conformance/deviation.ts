/** The errors with which a rule reports that the broker breaks it, or that it does not apply. */
import { escapeControls } from '../../../platform/text/controls.ts'

/** The broker breaks the rule. `expected` and `got` describe the difference. */
export class Deviation extends Error {
  readonly expected: string
  readonly got: string

  constructor(expected: string, got: string) {
    super(`expected ${expected}, got ${got}`)
    this.expected = expected
    this.got = got
  }
}

/** No answer came in time. Perhaps the broker is no longer running. */
export class Silence extends Deviation {}

/** The rule does not apply to this broker; the message says why. */
export class NotApplicable extends Error {}

/** Throws a Deviation unless a condition holds. @param got the received value, for the report */
export function expect(isSo: boolean, expected: string, got: unknown): asserts isSo {
  if (!isSo) throw new Deviation(expected, describe(got))
}

const LONGEST = 200

/** Describes a received value in one short line, with control characters escaped. */
export function describe(value: unknown): string {
  if (value === undefined) return 'nothing'
  const text = JSON.stringify(value, (_, inner: unknown) => {
    if (inner instanceof Uint8Array) return `(${inner.length} bytes)`
    // JSON.stringify calls a Buffer's toJSON first, so a Buffer arrives here as a map.
    const { type, data } = (inner ?? {}) as { type?: unknown; data?: unknown }
    if (type === 'Buffer' && Array.isArray(data)) return `(${data.length} bytes)`
    return typeof inner === 'bigint' ? `${inner}` : inner
  })
  return escapeControls(text.length > LONGEST ? `${text.slice(0, LONGEST)}…` : text)
}
