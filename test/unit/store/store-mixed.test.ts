/** Files of one server, but of different moments: a backup that was taken while it ran, or put back in part. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import type { Replica } from '../../../src/core/replica.ts'
import type { Window } from '../../../src/core/writes/window.ts'
import { encodeDigest } from '../../../src/protocol/hash.ts'
import { createApplication } from '../../../src/services/index.ts'
import { loadDirectory } from '../../../src/store/directory/load.ts'
import { closeFiles } from '../../../src/store/files/check.ts'
import { contentsIn } from '../../support/files.ts'
import { copyOf, newDirectory, open, removeDirectories, request } from './store-harness.ts'

after(removeDirectories)

const MIXTURES = 80
/** Checked before a start; the rest of the files is older. */
const AT_ONCE = 100

/** The ids that a window remembers, with their outcomes. */
const idsOf = ({ hi, lo, outcome }: Window): string =>
  Array.from(outcome.subarray(0, 1000), (one, slot) => (one === 0 ? '' : `${hi[slot]} ${lo[slot]} ${one}`)).join()

type Stand = { digest: string; ids: string }
const standOf = ({ digest, window }: Replica): Stand => ({ digest: encodeDigest(digest), ids: idsOf(window) })

/** A server's life with clean stops, others, and checkpoints. @returns its directory at several moments, and how it stood at each position */
async function live(): Promise<{ moments: string[]; stands: Map<number, Stand> }> {
  const directory = newDirectory()
  const moments: string[] = []
  const stands = new Map<number, Stand>()
  for (let run = 0; run < 4; run++) {
    const server = await open(directory, { checkpointBytes: 5000, segmentBytes: 64 << 10 })
    const { replica } = server
    stands.set(replica.position, standOf(replica))
    moments.push(copyOf(directory))
    await server.install()
    for (let i = 0; i < 60; i++) {
      const user = `user-${run}-${i}`
      await server.feed(i % 3 === 0 ? request('channel', { channel: user }) : request('login', { user }))
      stands.set(replica.position, standOf(replica))
      if (i % 25 === 10) moments.push(copyOf(directory))
    }
    await (run % 2 === 0 ? server.stop() : server.close())
    moments.push(copyOf(directory))
  }
  return { moments, stands }
}

test('a mix of files from different moments is reported as damaged, or matches one of those moments', async () => {
  const { moments, stands } = await live()
  const names = [...new Set(moments.flatMap((moment) => Object.keys(contentsIn(moment))))]
  const random = createRandom(3)
  let whole = 0
  for (let i = 0; i < MIXTURES; i++) {
    const mixture = newDirectory()
    mkdirSync(join(mixture, 'private'))
    const most = random.pick(moments)
    for (const name of names) {
      const path = join(random.chance(0.15) ? random.pick(moments) : most, name)
      if (existsSync(path)) copyFileSync(path, join(mixture, name))
    }
    const { recovery, files } = await loadDirectory(mixture, 1, createApplication(), AT_ONCE)
    await closeFiles(files)
    if (recovery === null) continue
    whole++
    const { checkpoint, window } = recovery.restored
    const { position, digest } = checkpoint
    assert.deepEqual({ digest, ids: idsOf(window) }, stands.get(position), `position ${position}`)
    for (const [log, { sums }] of files) {
      const read = (from: string): Buffer => readFileSync(join(from, `${log}.jsonl`)).subarray(0, sums.length)
      assert.ok(read(mixture).equals(read(moments.at(-1)!)), `${log}.jsonl`)
    }
  }
  assert.ok(whole > 0 && whole < MIXTURES, `${whole} are whole`)
})
