/** One version means one product, and each release has left its data. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import { requiredLevelOf } from '../../src/store/directory/marker.ts'
import { OLDEST_LEVEL } from '../../src/upgrade/levels.ts'
import { unpackData } from '../support/fixtures/old-data.ts'
import { NEWEST_RELEASE, RELEASES } from '../support/fixtures/releases.ts'
import { temporaryFolder } from '../support/temporary.ts'

const read = (file: string) => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
const { version } = JSON.parse(read('package.json'))

test('this checkout has a version of its own, and one level more than the newest release', () => {
  assert.ok(version.localeCompare(NEWEST_RELEASE.name, 'en', { numeric: true }) > 0, `${version} is released`)
  assert.equal(NEWEST_LEVEL, NEWEST_RELEASE.level! + 1, 'all changes of one release share one new level')
})

test('both packages, the changelog and the READMEs name that version', () => {
  assert.equal(/^version = "(.*)"/m.exec(read('clients/python/pyproject.toml'))![1], version)
  assert.equal(/^## (\S+)/m.exec(read('CHANGELOG.md'))![1], version)
  for (const file of ['README.md', 'README.pt-BR.md'])
    assert.deepEqual([...new Set(read(file).match(/(?<=^Vers\S+ )\d+\.\d+\.\d+/gm))], [version], file)
})

for (const { name, level, data } of RELEASES)
  test(`${name} has a whole data folder at its level`, (t) => {
    const folder = temporaryFolder(t)
    assert.ok(unpackData(data, folder).reads.length > 0)
    assert.equal(requiredLevelOf(join(folder, 'server-1')), level ?? OLDEST_LEVEL)
  })
