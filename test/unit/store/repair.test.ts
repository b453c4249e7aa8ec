/** The repair of one public file at a start, with awkward disks and awkward servers. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { open } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { BLOCK_BYTES, BlockSums } from '../../../src/core/records/sums.ts'
import { sha256Of } from '../../../src/platform/disk/checked-json.ts'
import type { FileState } from '../../../src/store/files/sums.ts'

/** The disk cannot read this byte of this file. The store keeps `read` when it is loaded, so it is loaded later. */
let badSector: { inode: number; at: number } | null = null
const { read } = fs
type ReadArguments = [number, Buffer, number, number, number, (error: Error | null, count: number) => void]
function failingRead(...[descriptor, buffer, offset, length, position, then]: ReadArguments): void {
  if (badSector?.inode === fs.fstatSync(descriptor).ino && position <= badSector.at && badSector.at < position + length)
    process.nextTick(then, Object.assign(new Error('i/o error'), { code: 'EIO' }))
  else read(descriptor, buffer, offset, length, position, then)
}
Object.assign(fs, { read: failingRead })
syncBuiltinESMExports()
const { createDamageTracker: createChanges } = await import('../../../src/store/directory/damage-tracker.ts')
const { repairDamage } = await import('../../../src/store/directory/repair.ts')
const { logged, logger, newDirectory, removeDirectories } = await import('./store-harness.ts')

after(removeDirectories)

const GOOD = Buffer.from(Array.from({ length: 50_000 }, (_, n) => `{"n":${n + 1},"m":"samba"}\n`).join(''))
const TAIL = Buffer.from('{"n":50001,"m":"after the checkpoint"}\n')
const sums = new BlockSums()
sums.update(GOOD)
const BY_BLOCKS = sums.encode()
const BY_DIGEST = { bytes: GOOD.length, sha256: sha256Of(GOOD) }

function flipped(...offsets: number[]): Buffer {
  const bytes = Buffer.concat([GOOD, TAIL])
  for (const at of offsets) bytes[at]! ^= 1
  return bytes
}

type Donor = (from: number, to: number) => Buffer | null
const honest: Donor = (from, to) => GOOD.subarray(from, to)
const lying: Donor = (from, to) => Buffer.alloc(to - from, 'x')
/** As a real server, it gives nothing of a range with a block that it lacks. */
const onlyBlocks =
  (...blocks: number[]): Donor =>
  (from, to) =>
    to - from <= BLOCK_BYTES && blocks.includes(from / BLOCK_BYTES) ? honest(from, to) : null

/** A directory whose one file has other bytes than its checkpoint states. */
function damaged(bytes: Buffer, state: FileState = BY_BLOCKS) {
  const directory = newDirectory()
  const path = join(directory, 'logins.jsonl')
  const inside = join(directory, 'private')
  fs.mkdirSync(inside)
  fs.writeFileSync(path, bytes)
  logged.length = 0
  const seen = { full: 0 }
  /** Also checks that the lines after the checkpoint stay, and that the damaged file is set aside. */
  const repairFrom = async (...donors: Donor[]): Promise<void> => {
    let turn = 0
    const give = async (_: string, from: number, to: number): Promise<Buffer | null> => {
      for (let left = donors.length; left > 0; left--, turn++) {
        const given = donors[turn % donors.length]!(from, to)
        if (given !== null) return given
      }
      return null
    }
    const options = { directory, logger, changes: createChanges(logger), onFull: () => void seen.full++ }
    const damages = [{ of: 'file' as const, log: 'logins', state, text: 'logins.jsonl differs' }]
    assert.ok(await repairDamage(options, damages, undefined, { name: 'server-2', give, next: () => turn++ }))
    assert.ok(fs.readFileSync(path).equals(Buffer.concat([GOOD, TAIL])))
    const [aside, ...others] = fs.readdirSync(inside)
    assert.deepEqual(others, [])
    assert.ok(fs.readFileSync(join(inside, aside!, 'logins.jsonl.damaged')).equals(bytes))
  }
  return { path, inside, seen, repairFrom }
}

test('only the damaged blocks must come from another server, and the log says which bytes differed', async () => {
  await damaged(flipped(5, 3 * BLOCK_BYTES, 40 * BLOCK_BYTES + 7)).repairFrom(onlyBlocks(0, 3, 40))
  assert.match(String(logged.at(-1)!.msg), /from server-2: bytes 5 to 655368 differed$/)
})

test('a sector that the disk cannot read costs only its block', async (t) => {
  const { path, repairFrom } = damaged(flipped())
  badSector = { inode: fs.statSync(path).ino, at: 2 * BLOCK_BYTES + 9 }
  t.after(() => {
    badSector = null
  })
  let asked = 0
  await repairFrom((from, to) => {
    asked++
    return onlyBlocks(2)(from, to)
  })
  assert.ok(asked > 0)
})

test('the right blocks of an interrupted repair are kept, and nothing else of it', async () => {
  const { inside, repairFrom } = damaged(flipped(5, BLOCK_BYTES))
  fs.writeFileSync(join(inside, 'logins.mended'), Buffer.concat([flipped(BLOCK_BYTES), TAIL]))
  await repairFrom(onlyBlocks(1))
})

for (const [what, state] of [
  ['checksums of blocks', BY_BLOCKS],
  ['digest of format 2', BY_DIGEST],
] as const)
  test(`bytes that do not match the ${what} are refused, and the next server is asked`, async () => {
    await damaged(flipped(5), state).repairFrom(lying, honest)
    assert.equal(logged.filter(({ msg }) => String(msg).includes('do not match the checkpoint')).length, 1)
  })

test('a server with wrong bytes does not hide one that has only some blocks', async () => {
  await damaged(flipped(5, 3 * BLOCK_BYTES)).repairFrom(lying, onlyBlocks(0, 3))
})

test('a repair waits while the disk is full', async (t) => {
  const { path, seen, repairFrom } = damaged(flipped(5))
  const handle = await open(path)
  await handle.close()
  const { mock } = t.mock.method(Object.getPrototypeOf(handle), 'write')
  mock.mockImplementationOnce(() => Promise.reject(Object.assign(new Error('no space'), { code: 'ENOSPC' })))
  await repairFrom(honest)
  assert.equal(seen.full, 1)
})

test('wrong bytes are no progress, so a server gives up a file that the others have compacted', async () => {
  const { inside } = damaged(flipped(5), BY_DIGEST)
  const directory = join(inside, '..')
  let rounds = 0
  const give = async (_: string, from: number, to: number) => {
    if (from === 0) assert.ok(++rounds < 40, 'the repair goes on for ever')
    return lying(from, to)
  }
  const options = { directory, logger, changes: createChanges(logger), onFull() {} }
  const damages = [{ of: 'file' as const, log: 'logins', state: BY_DIGEST, text: 'logins.jsonl differs' }]
  const source = { name: 'server-2', give, next() {}, lastCompactions: async () => [3] }
  assert.equal(await repairDamage(options, damages, undefined, source), false)
})
