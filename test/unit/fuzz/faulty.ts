/** Decoders with one fault each, which the fuzzer must find. */
import { JSON_TEXT } from '../../../fuzz/formats.ts'
import { type Target, type Targets, unless } from '../../../fuzz/target.ts'

const kept: unknown[] = []

/** The fault shows only for valid JSON in which the list has become a number. */
const withFault = (fault: Target['read']) => (): Target => ({
  format: JSON_TEXT,
  samples: [Buffer.from('{"list":[1]}')],
  read: (input) => typeof unless(SyntaxError, () => JSON.parse(input.toString()))?.list === 'number' && fault(input),
})

export const TARGETS: Targets = {
  throws: withFault((input) => JSON.parse(input.toString()).list.includes(1)),
  loops: withFault(() => {
    for (;;);
  }),
  waits: withFault(() => new Promise(() => {})),
  keepsBuffers: withFault(() => kept.push(Buffer.alloc(1 << 20)) > 0),
  keepsArrays: withFault(() => kept.push(new Array(100_000).fill(0.5)) > 0),
  sound: withFault(() => true),
}
