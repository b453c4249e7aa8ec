/** L5 between servers at different snapshots. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { continues, type Donor } from '../../../src/server/log-engine/continues.ts'
import type { Directory } from '../../../src/server/log-engine/directory.ts'
import { Archive } from '../../../src/store/archive/archive.ts'
import { emptyArchived, type Manifest } from '../../../src/store/compaction/manifest.ts'
import { publicPath } from '../../../src/store/files/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const line = (n: number, text = 'same'): string =>
  `{"n":${n},"clock":${n},"origin":"server-1@1","seq":${n},"id":"a","time":1,"message":"${text}"}\n`
const GONE = { code: 'not_found' }

/**
 * The other server's snapshot is from compaction 1 at position 10. Its live file begins after that, and its checkpoint
 * is at 20.
 */
function compare(t: TestContext, last: number, answer: Data | null, cutNow = 1): Promise<boolean> {
  const archive = new Archive(temporaryFolder(t))
  writeFileSync(publicPath(archive.directory, 'plays'), line(1) + line(last))
  const own = { files: { readable: () => [{ log: 'plays', length: line(1).length }] }, snapshots: { archive } }
  const ask = async (service: string, { n }: Data): Promise<Data | null> =>
    service === 'base' ? { cut: cutNow } : n === last ? answer : assert.fail(`${service} ${n}`)
  const manifest: Partial<Manifest> = { position: 10, files: { plays: { ...emptyArchived(), from: 10 } } }
  const donor = { link: { ask }, saved: { checkpoint: { position: 20 }, base: { cut: 1 } }, manifest }
  return continues(own as Directory, donor as Donor)
}

test('the last line must be the same on the other server, unless its compaction may have removed it', async (t) => {
  for (const n of [10, 11]) {
    assert.equal(await compare(t, n, { line: line(n) }), true)
    await assert.rejects(compare(t, n, { line: line(n, 'other') }), /has forgotten events.*plays.jsonl/)
  }
  assert.equal(await compare(t, 10, GONE), true)
  assert.equal(await compare(t, 11, GONE), false)
})

test('a server waits while the other one is silent, has just switched, or has not saved the last held line', async (t) => {
  assert.equal(await compare(t, 11, null), false)
  assert.equal(await compare(t, 11, { line: line(11, 'other') }, 2), false)
  assert.equal(await compare(t, 21, { line: line(21) }), false)
})
