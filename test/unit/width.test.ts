/** The formatter keeps code within 120 columns, but does not wrap comments. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const SOURCES = join(import.meta.dirname, '..', '..', '..', 'src')
/** How many comment lines are too wide. Wrap one when you touch it, and lower this number. */
const TOO_WIDE = 221

test('no further comment in src is wider than 120 columns', () => {
  const wide = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.tsx?$/.test(file))
    .flatMap((file) => readFileSync(join(SOURCES, file), 'utf8').split('\n'))
    .filter((line) => [...line].length > 120 && /^\s*(\/\/|\/?\*)/.test(line))
  assert.ok(wide.length <= TOO_WIDE, `${wide.length - TOO_WIDE} new comment lines need wrapping`)
})
