import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { PORTS } from '../../../src/protocol/ports.ts'
import { OFFSETS_OF_FIXTURES } from '../../support/cluster/ports.ts'
import { VECTORS } from '../../support/fixtures/old-nodes.ts'

test('tests get none of the offsets at which the nodes of the fixtures have run', () => {
  const offsets = readdirSync(VECTORS)
    .filter((name) => /-level-\d+\.tar\.gz$/.test(name))
    .flatMap((name) => [...String(gunzipSync(readFileSync(join(VECTORS, name)))).matchAll(/127\.0\.0\.1:(\d+60)\b/g)])
    .map(([, port]) => Number(port) - PORTS.peer)
  assert.deepEqual(new Set(offsets), new Set(OFFSETS_OF_FIXTURES))
})
