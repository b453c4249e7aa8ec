/** What the fuzzer must know of a format to replace one value and leave the rest intact. */
import { encode } from '../src/protocol/msgpack/codec.ts'
import { scan } from '../src/protocol/msgpack/scan.ts'
import { contentAt, isArrayType, isMapType } from '../src/protocol/msgpack/values.ts'

export type Span = [start: number, end: number]

export type Format = {
  /** Where the keys and values of a valid sample are, at every depth. */
  spans(sample: Buffer): Span[]
  encode(value: unknown): Buffer
}

export const MESSAGEPACK: Format = {
  encode,
  spans(sample) {
    const spans: Span[] = []
    for (let start = 0; start < sample.length;) {
      let end = start + 1
      while (end < sample.length && scan(sample.subarray(start, end)) !== null) end++
      spans.push([start, end])
      const type = sample[start]!
      start = isMapType(type) || isArrayType(type) ? contentAt(sample, start) : end
    }
    return spans
  },
}

/** One JSON document, or one on each line. */
export const JSON_TEXT: Format = {
  encode: (value) => Buffer.from(value === Infinity ? '1e999' : (JSON.stringify(value) ?? 'null')),
  spans(sample) {
    const spans: Span[] = []
    const open: number[] = []
    for (const { 0: token, index } of sample.toString('latin1').matchAll(/"(?:[^"\\]|\\.)*"|[\w.+-]+|[[\]{}]/g)) {
      if (token === '[' || token === '{') open.push(index)
      else spans.push([token === ']' || token === '}' ? open.pop()! : index, index + token.length])
    }
    return spans
  },
}

/** Any other format: every byte may be replaced by a byte or a text. */
export const BYTES: Format = {
  encode: (value) => (typeof value === 'string' ? Buffer.from(value) : encode(value)),
  spans: (sample) => Array.from(sample, (_, at) => [at, at + 1]),
}
