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
  return relative(home, dataFolder(join(home, 'rabbit'), join(home, 'data'), join(home, 'image')))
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

test("the image's volume is taken only if no other is mounted, and no new volume hides its data", (t) => {
  const home = temporaryFolder(t)
  const [data, rabbit, image] = ['data', 'rabbit', 'image'].map((name) => join(home, name))
  assert.equal(dataFolder(undefined, data, image, [image]), image)
  assert.equal(dataFolder(undefined, data, image, [image, data]), data)
  assert.equal(dataFolder(rabbit, data, image, [image, rabbit]), `${rabbit}/compasso`)
  mkdirSync(join(image!, 'server-1'), { recursive: true })
  assert.equal(dataFolder(undefined, data, image, [image]), image)
  for (const volume of [undefined, rabbit])
    assert.throws(() => dataFolder(volume, data, image, [image, volume ?? data]), /the new volume has none/)
  mkdirSync(join(data!, 'restored'), { recursive: true })
  assert.equal(dataFolder(undefined, data, image, [image, data]), data)
})
