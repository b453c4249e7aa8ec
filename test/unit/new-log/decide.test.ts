/** What a move makes of real directories, and which directories it refuses. */
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { encodeDigest, hashText, mixDigest } from '../../../src/protocol/hash.ts'
import { readOrigin } from '../../../src/protocol/replica.ts'
import { loadState, saveState } from '../../../src/ref/state-file.ts'
import { readSaved, showSaved } from '../../../src/server/log-engine/directory.ts'
import { assertOrder, orderedLines } from '../../support/clients/history.ts'
import { areEqual, contentsIn, linesOf, publicFilesIn } from '../../support/files.ts'
import { keepInMemory, removeDirectories } from '../store/store-harness.ts'
import { decide, IDENTITY, move, unpack } from './harness.ts'

keepInMemory()
after(removeDirectories)

type Data = ReturnType<typeof unpack>

const savedOf = ({ path }: Data, rank: number) =>
  readSaved(readFileSync(path(`server-${rank}/private/log.json`), 'utf8'))

/** Moves a cluster, and checks M1 to M3 on its files. */
async function assertMoves(data: Data, isLost = false): Promise<void> {
  const { dataDir, known, path } = data
  const before = publicFilesIn(dataDir)
  await move(dataDir, isLost)
  const files = publicFilesIn(dataDir)
  const [first] = Object.keys(files) as [string]
  assert.ok(areEqual(files))
  assertOrder(files, first, false)
  for (const [server, its] of Object.entries(before))
    for (const [name, bytes] of Object.entries(its)) {
      const whole = bytes.subarray(0, bytes.lastIndexOf('\n') + 1)
      assert.ok(files[server]![name]!.subarray(0, whole.length).equals(whole), `${server}/${name} begins as it did`)
    }
  const texts = linesOf(files, first, 'publications.jsonl').map(({ message }) => message)
  for (const text of known.last) assert.equal(texts.filter((one) => one === text).length, 1, text)

  const { checkpoint } = savedOf(data, Number(first.at(-1)))
  const lines = orderedLines(files, first)
  const [digest, hash] = [
    { hi: 0, lo: 0 },
    { hi: 0, lo: 0 },
  ]
  for (const { id, clock, origin, seq, skipped } of lines) {
    const { rank, incarnation } = readOrigin(origin)!
    assert.ok(clock <= checkpoint.clock && incarnation <= checkpoint.ledger.joins)
    hashText(id, hash)
    mixDigest(digest, hash, clock, rank, seq, skipped !== undefined)
  }
  assert.deepEqual([checkpoint.position, checkpoint.digest], [lines.length, encodeDigest(digest)])
  const { cluster, view, log, ranks } = loadState(path('ref/ref_servers.json'))!
  assert.deepEqual([cluster, view, log, ranks], [checkpoint.cluster, null, IDENTITY, [1, 2, 3]])
  for (const server of Object.keys(files))
    assert.deepEqual(readdirSync(path(`${server}/private`)).sort(), ['cluster.json', 'log.json'])
}

async function assertRefused({ dataDir }: Data, message: RegExp, isLost = false): Promise<void> {
  const before = contentsIn(dataDir)
  await assert.rejects(decide(dataDir, isLost), message)
  assert.deepEqual(contentsIn(dataDir), before)
}

function without(name: string, ...folders: string[]): Data {
  const data = unpack(name)
  for (const folder of folders) rmSync(data.path(folder), { recursive: true })
  return data
}

/** Appends a line after the checkpoints of a cluster on a log. @param ahead its distance from the newest of them */
function addLine(data: Data, rank: number, log: string, ahead: number, message = 'late'): void {
  const n = Math.max(...[1, 2, 3].map((one) => savedOf(data, one).checkpoint.position)) + ahead
  const line = { n, clock: 900_000 + n, origin: 'server-1@77', seq: ahead, id: `late-${ahead}`, time: 1, message }
  appendFileSync(data.path(`server-${rank}/${log}.jsonl`), `${JSON.stringify(line)}\n`)
}

test('a built-in cluster moves, whether it was stopped or killed', async () => {
  for (const name of ['format-4-stopped', 'format-4-killed']) await assertMoves(unpack(name))
})

test('any two of three directories are enough, even without the state of ref', async () => {
  for (const missing of ['server-1', 'server-2', 'server-3']) await assertMoves(without('format-4-killed', missing))
  await assertMoves(without('format-4-killed', 'server-1', 'ref'))
})

test('a minority of directories is refused, and one from a backup does not count', async () => {
  await assertRefused(without('format-4-killed', 'server-1', 'server-3'), /2 servers are needed.*server-1, server-3/)
  const data = without('format-4-killed', 'server-3', 'server-2')
  cpSync(unpack('format-4-stopped').path('server-2'), data.path('server-2'), { recursive: true })
  await assertRefused(data, /server-2, server-3 are missing, new or from a backup/)
})

test('damaged files, older layouts and folders without data are refused', async () => {
  for (const [name, file, message] of [
    ['format-4-stopped', 'publications.jsonl', /server-2 is damaged: publications.jsonl, bytes/],
    ['format-4-stopped', 'private/server.json', /server-2 is damaged: private.server.json/],
    ['format-4-etcd', 'publications.jsonl', /server-2 is damaged: publications.jsonl, bytes/],
    ['format-4-etcd', 'private/log.json', /log.json cannot be used: its checksum is wrong/],
  ] as const) {
    const data = unpack(name)
    const path = data.path(`server-2/${file}`)
    writeFileSync(path, readFileSync(path).fill('#', 50, 51))
    await assertRefused(data, message)
  }
  await assertRefused(unpack('format-3-stopped'), /server-1 has an older format/)
  await assertRefused(without('format-4-stopped', 'server-1', 'server-2', 'server-3'), /holds no data of a cluster/)
  await assertRefused(unpack('format-4-stopped'), /--lost is for a cluster on a log/, true)
})

test('directories of another cluster, engine or log are refused', async () => {
  const mixed = async (from: Data, into: Data, message: RegExp): Promise<void> => {
    rmSync(into.path('server-3'), { recursive: true })
    cpSync(from.path('server-3'), into.path('server-3'), { recursive: true })
    await assertRefused(into, message, true)
  }
  await mixed(unpack('format-4-etcd'), unpack('format-4-stopped'), /server-3 .* belong to different clusters/)
  for (const [name, message] of [
    ['format-4-stopped', /server-3 \(built-in\) were written by different engines/],
    ['format-4-etcd', /server-3 .* follow different logs/],
  ] as const) {
    const moved = unpack(name)
    await move(moved.dataDir, name.endsWith('etcd'))
    await mixed(unpack(name), moved, message)
  }
  const data = unpack('format-4-stopped')
  const ref = data.path('ref/ref_servers.json')
  saveState(ref, { ...loadState(ref)!, cluster: 'other' })
  await assertRefused(data, /ref \(other\) belong to different clusters/)
})

test('a cluster leaves a log that is not lost only if all servers have stopped cleanly', async () => {
  const data = unpack('format-4-etcd')
  const markStopped = (rank: number): void =>
    writeFileSync(data.path(`server-${rank}/private/log.json`), showSaved({ ...savedOf(data, rank), stopped: true }))
  for (const rank of [1, 3]) markStopped(rank)
  await assertRefused(data, /: server-2 did not stop cleanly/)
  await assertRefused(without('format-4-etcd', 'server-2'), /there is none of server-2/)
  markStopped(2)
  await assertMoves(data)
})

test('after the loss of a log, every line of any directory counts, and a torn line does not', async () => {
  const data = unpack('format-4-etcd')
  addLine(data, 1, 'publications', 1)
  addLine(data, 2, 'publications', 1)
  addLine(data, 2, 'publications', 3)
  addLine(data, 3, 'messages', 2)
  appendFileSync(data.path('server-2/publications.jsonl'), '{"n":12')
  await assertMoves(data, true)
  assert.equal(orderedLines(publicFilesIn(data.dataDir), 'server-1').at(-1)!.id, 'late-3')
  await assertMoves(without('format-4-etcd', 'server-1', 'server-3', 'ref'), true)
})

test('lines that differ, share a position, leave a gap or follow damage are refused', async () => {
  const differing = unpack('format-4-etcd')
  addLine(differing, 1, 'publications', 1, 'this')
  addLine(differing, 2, 'publications', 1, 'that')
  await assertRefused(differing, /diverged: server-2.publications.jsonl differs from the furthest copy at byte/, true)

  const sharing = unpack('format-4-etcd')
  addLine(sharing, 1, 'publications', 1)
  addLine(sharing, 2, 'messages', 1)
  await assertRefused(sharing, /diverged: .* has position \d+, and so has another file/, true)

  const gapped = unpack('format-4-etcd')
  const { size } = statSync(gapped.path('server-2/publications.jsonl'))
  addLine(gapped, 2, 'publications', 2)
  await assertRefused(gapped, new RegExp(`no directory has position .* truncate it to ${size} bytes`), true)

  const damaged = unpack('format-4-etcd')
  appendFileSync(damaged.path('server-2/publications.jsonl'), '\0\0\0\n')
  addLine(damaged, 2, 'publications', 2)
  await assertRefused(damaged, new RegExp(`server-2.publications.jsonl is damaged at byte ${size}`), true)
})

test("without ref's file, the servers that the log has seen are needed too", async () => {
  const data = without('format-4-etcd', 'server-3')
  rmSync(data.path('ref/ref_servers.json'))
  await assert.rejects(decide(data.dataDir, false, 1), /there is none of server-3/)
})
