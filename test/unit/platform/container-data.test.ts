/** Which folder the image's entry point takes for a node's data. */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { packageRoot } from '../../../src/platform/base/version.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const { dataFolder } = await import(pathToFileURL(join(packageRoot(), 'scripts/container/data-folder.mjs')).href)

function choose(t: TestContext, checkpoints: Record<string, object>, isOneVolume = false) {
  const home = temporaryFolder(t)
  for (const [path, checkpoint] of Object.entries(checkpoints)) {
    mkdirSync(join(home, path), { recursive: true })
    writeFileSync(join(home, path, 'server.json'), JSON.stringify({ checkpoint }))
  }
  if (isOneVolume) symlinkSync(join(home, 'data'), join(home, 'rabbit'))
  return relative(home, dataFolder(join(home, 'rabbit'), join(home, 'data')))
}

test('used and restored data is found at the top of either volume, and in its subfolder', (t) => {
  for (const place of ['data', 'data/compasso', 'rabbit', 'rabbit/compasso', 'rabbit/mnesia/compasso'])
    for (const entry of ['server-1', 'restored', 'restoring'])
      assert.equal(choose(t, { [`${place}/${entry}`]: {} }), place)
  assert.equal(choose(t, { 'data/restored': {} }, true), 'data')
})

test('two finds are refused, unless /data has gone on from a copy of the other', (t) => {
  const old = { 'rabbit/compasso/server-1': { cluster: 'a', position: 5 } }
  for (const other of [
    { 'data/restored': {} },
    { 'rabbit/restored': {} },
    { 'data/server-1': { cluster: 'b', position: 9 } },
    { 'data/server-1': { cluster: 'a', position: 4 } },
  ])
    assert.throws(() => choose(t, { ...old, ...other }), /and \S+compasso each have .* choose one with DATA_DIR/)
  assert.equal(choose(t, { ...old, 'data/server-1': { cluster: 'a', position: 9 } }), 'data')
})
