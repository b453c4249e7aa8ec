/** One small folder for each rule of src/maintenance/salvage/README.md. `unit/salvage/rules` and the mutants `salvage` run them. */
import assert from 'node:assert/strict'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  createHashSeals,
  type RouteChange,
  readStored,
  routeOf,
  routeOfMark,
} from '../../src/amqp/listener/definitions/stored/format.ts'
import { fullPermissions } from '../../src/amqp/listener/definitions/stored/items.ts'
import { merge, NO_SETTINGS } from '../../src/amqp/listener/definitions/stored/merge.ts'
import { BLOCK_BYTES } from '../../src/core/records/sums.ts'
import { lockDirectory } from '../../src/platform/disk/lock.ts'
import { isRemoved, listFiles, readEntry, storeEntry } from '../../src/platform/keys/client-keys.ts'
import { ClusterKey, clusterKeyFile, makeClusterKey, readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { noteTag } from '../../src/platform/keys/key-tag.ts'
import { isRetired } from '../../src/platform/keys/retired.ts'
import { noteCluster } from '../../src/platform/process/cluster-note.ts'
import { LEVELS, makeCluster, NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import { MARKS } from '../../src/protocol/stored-definitions.ts'
import { checkRestored } from '../../src/server/ref/restored.ts'
import { isDeclared } from '../../src/services/declared.ts'
import { countEnds, findLink, isParked } from '../../src/services/queues/job-hooks.ts'
import { whyFinal } from '../../src/services/queues/request-hooks.ts'
import type { Step } from '../../src/services/queues/types.ts'
import { copyMarks } from '../../src/store/directory/mark-copies.ts'
import { copyOpenErasures } from '../../src/store/directory/open-erasures.ts'
import { DISCARD_SCENES } from './discards.ts'
import { Folder, positionsIn } from './folder.ts'

const NOW = 1_800_000_000_000
const without = (all: readonly number[], some: readonly number[]): number[] => all.filter((n) => !some.includes(n))

/** A queue `q` with 60 jobs in several blocks. */
function withJobs(folder: Folder): number[] {
  folder.setQueue('q')
  return folder.addJobs('q', 60)
}

/** A queue `q` whose only job is in a lease, and a queue for its steps. */
function withParent(folder: Folder): { parent: number; lease: number } {
  for (const name of ['q', 'steps']) folder.setQueue(name)
  const [parent] = folder.addJobs('q', 1)
  return { parent: parent!, lease: folder.event('take', 'q', { max: 1, waits: true }) }
}

const takeWorkflow = (folder: Folder): number => folder.event('take', 'q', { max: 1, waits: true, workflow: true })

/** The same with a workflow, whose steps have one attempt. */
function withWorkflow(folder: Folder): { made: number; parent: number; lease: number } {
  const made = folder.setQueue('q', { workflow: true })
  folder.setQueue('steps', { attempts: 1 })
  return { made, parent: folder.addJobs('q', 1)[0]!, lease: takeWorkflow(folder) }
}

function claim(folder: Folder, user: string, hash: string): number {
  folder.add('logins', { user, claim: true })
  return folder.add('passwords', { user, hash, replaces: null })
}

export const SCENES: Readonly<Record<string, (folder: Folder) => Promise<void>>> = {
  ...DISCARD_SCENES,

  async 'N2: a flipped bit in any file is put right in place'(folder) {
    withJobs(folder)
    await folder.compact()
    const names = ['publications.jsonl', 'private/server.json', 'archive/manifest-1.json', 'archive/snapshot-1']
    const before = names.map((name) => readFileSync(folder.path(name)))
    for (const name of names) folder.edit(name, (bytes) => bytes.writeUInt8(bytes[40]! ^ 4, 40))
    await folder.salvage()
    assert.deepEqual(
      names.map((name) => readFileSync(folder.path(name))),
      before,
    )
    assert.match(folder.report, /No message, job or declaration is lost/)
    assert.ok(folder.aside().includes('publications.jsonl.damaged') && folder.aside().includes('report.txt'))
  },

  async 'N1, N3: the jobs of a zeroed block are dead and named, and all others stay'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    folder.zero(jobs[20]!)
    await folder.salvage()
    const { waiting, damaged } = await folder.jobs('q')
    assert.ok(damaged.includes(jobs[20]!) && damaged.length > 10 && damaged.length < 20)
    assert.deepEqual(waiting, without(jobs, damaged))
    assert.deepEqual(
      folder.lines('publications').map(({ n }) => n),
      waiting,
    )
    assert.deepEqual(positionsIn(folder.report, /publications\.jsonl at/), damaged)
    assert.deepEqual(positionsIn(folder.report, /queue "q" has .* lost/), damaged)
    assert.equal((await folder.state()).storage.losses?.length, 1)
  },

  async 'N1: a line that can still be read does not count if the damage may be in it'(folder) {
    const jobs = withJobs(folder)
    folder.event('drop', 'q', { jobs: [11] })
    await folder.stop()
    folder.edit('publications.jsonl', (bytes) => bytes.write('yy', bytes.indexOf('q-5-') + 9))
    folder.edit('queues.jsonl', (bytes) => bytes.write('44', bytes.indexOf('[11]') + 1))
    await folder.salvage()
    assert.ok(!readFileSync(folder.path('publications.jsonl')).includes('yy'))
    const { waiting, damaged } = await folder.jobs('q')
    assert.ok(damaged.includes(jobs[5]!) && waiting.includes(44))
  },

  async 'N1: an edit that looks like a flipped bit is named, and undone if the journal has its line'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    const whole = readFileSync(folder.path('publications.jsonl'))
    const at = whole.indexOf('q-5-') + 9
    const edit = (): void => folder.mimicFlippedBit('publications.jsonl', at + 9, (bytes) => bytes.write('yy', at))
    edit()
    await folder.salvage()
    assert.match(folder.report, new RegExp(`edited the files.* positions ${jobs[0]}-\\d+ of publications`))
    writeFileSync(folder.path('publications.jsonl'), whole)
    folder.keepJournal()
    edit()
    await folder.salvage()
    assert.deepEqual(readFileSync(folder.path('publications.jsonl')), whole)
  },

  async 'N1: a blank sector of the state is not taken for a flipped bit'(folder) {
    folder.setQueue('q')
    const jobs = folder.addJobs('q', 300)
    await folder.compact()
    const { size } = statSync(folder.path('archive/snapshot-1'))
    const sector = size - (size % 512) - 1024
    const free = sector % BLOCK_BYTES === 0 ? sector + 512 : sector - 24
    folder.mimicFlippedBit('archive/snapshot-1', free, (bytes) => bytes.fill(0, sector, sector + 512))
    await folder.salvage()
    assert.match(folder.report, /snapshot-1: 1 block with a wrong checksum/)
    assert.deepEqual((await folder.jobs('q')).waiting, jobs)
  },

  async 'N1: without their checksums the lines stay, and the report says so'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    rmSync(folder.path('private/server.json'))
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, jobs)
    assert.match(folder.report, /not proven whole/)
  },

  async 'N2: the state cache has what a lost line has done'(folder) {
    const jobs = withJobs(folder)
    const lost = folder.work('q', jobs.slice(0, 5))
    await folder.stop()
    await folder.keepStateCache()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, jobs.slice(5))
  },

  async "N2: a flipped bit of the cluster's key is put right"(folder) {
    withJobs(folder)
    await folder.stop()
    makeClusterKey(folder.keysDir)
    noteTag(folder.keysDir, readClusterKey(folder.keysDir))
    const whole = readFileSync(clusterKeyFile(folder.keysDir), 'utf8')
    writeFileSync(clusterKeyFile(folder.keysDir), whole.replace('{', 'z'))
    await folder.salvage()
    assert.equal(readFileSync(clusterKeyFile(folder.keysDir), 'utf8'), whole)
  },

  async 'N2: after a kill, damage to the last write is told from a torn one'(folder) {
    const jobs = withJobs(folder)
    const lines = readFileSync(folder.path('publications.jsonl'))
    const [start, end] = await folder.kill()
    const flip = (at: number) => (bytes: Buffer) => bytes.writeUInt8(bytes[at]! ^ 1, at)
    const fill = (value: number | string, from: number, to: number) => (bytes: Buffer) => bytes.fill(value, from, to)
    const cases: [change: (bytes: Buffer) => void, hasLine: boolean, isDamage: boolean][] = [
      [fill(0, start, end), true, true],
      [flip(end - 5), true, true],
      [flip(start + 500), false, true],
      // A power cut has torn the write.
      [fill('\n', start + 500, start + 600), false, false],
      [fill('\n', start + 500, end), false, false],
      // A copy of a running node has read the journal before the other files.
      [fill('\n', start, end), true, false],
    ]
    for (const [change, hasLine, isDamage] of cases) {
      const copy = new Folder(mkdtempSync(join(folder.dataDir, 'copy-')))
      cpSync(folder.directory, copy.directory, { recursive: true })
      copy.edit('private/journal-1.wal', change)
      if (!hasLine) truncateSync(copy.path('publications.jsonl'), lines.lastIndexOf('\n', -2) + 1)
      if (isDamage) {
        await assert.rejects(copy.state(), /journal-1\.wal, byte \d+: the last write is damaged/)
        await copy.salvage()
        assert.deepEqual((await copy.jobs('q')).waiting, jobs)
      } else assert.ok(!(await copy.state()).queues.byName.get('q')!.jobs.has(jobs.at(-1)!))
    }
  },

  async 'N2: the journal supplies what a file has lost'(folder) {
    const jobs = withJobs(folder)
    folder.work('q', jobs.slice(0, 5))
    await folder.stop()
    folder.keepJournal()
    const before = readFileSync(folder.path('publications.jsonl'))
    folder.edit('publications.jsonl', (bytes) => bytes.write('yy', bytes.indexOf('q-5-') + 9))
    folder.zero(jobs[40]!)
    rmSync(folder.path('queues.jsonl'))
    await folder.salvage()
    assert.deepEqual(readFileSync(folder.path('publications.jsonl')), before)
    assert.deepEqual(await folder.jobs('q'), { waiting: jobs.slice(5), damaged: [] })
  },

  async 'N2: a declaration beside the damage stays, and so do the names in registry.json'(folder) {
    folder.setQueue('q', { attempts: 7 })
    const lost = folder.event('take', 'q', { max: 1 })
    const channel = folder.add('channels', { channel: 'news' })
    await folder.stop()
    writeFileSync(folder.path('registry.json'), '{"users":[],"channels":["q","news"]}')
    for (const n of [lost, channel]) folder.zero(n)
    await folder.salvage()
    const { queues, channels } = await folder.state()
    assert.equal(queues.byName.get('q')?.settings.attempts, 7)
    assert.ok(channels.has('news'))
  },

  async "N3, N4: a listener's finishes count if the finish that has taken their jobs is lost"(folder) {
    const term = folder.add('routes', { op: 'hold', now: NOW, name: 'listener', address: '' })
    const jobs = withJobs(folder)
    const take = { term, holder: 'listener', max: 1 }
    folder.event('take', 'q', { ...take, turn: 1 })
    const [lost] = jobs
      .slice(0, 3)
      .map((n, at) => folder.event('finish', 'q', { done: [{ n }], ...take, turn: at + 2 }))
    await folder.stop()
    folder.zero(lost!)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, without(jobs, jobs.slice(1, 3)))
  },

  async 'N3, N4: after a lost finish its jobs run again, and later finishes count'(folder) {
    const jobs = withJobs(folder)
    const lost = folder.work('q', jobs.slice(0, 3))
    folder.work('q', jobs.slice(3, 6))
    const later = folder.addJobs('q', 2)
    await folder.stop()
    for (const n of [lost - 1, lost]) folder.zero(n)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, [...without(jobs, jobs.slice(3, 6)), ...later])
    assert.deepEqual(positionsIn(folder.report, /may run again/), without(jobs, jobs.slice(3, 6)))
  },

  async 'N4: a job is named if its finish may have been in the lost end of the journal'(folder) {
    const jobs = withJobs(folder)
    const lost = folder.work('q', jobs.slice(0, 3))
    const [start] = await folder.kill()
    folder.edit('private/journal-1.wal', (bytes) => bytes.fill(0, start - 4096, start - 2048).fill('\n', start))
    truncateSync(folder.path('queues.jsonl'), readFileSync(folder.path('queues.jsonl')).indexOf(`{"n":${lost},`))
    await folder.salvage()
    assert.match(folder.report, new RegExp(`any writes after position ${lost - 1}\\.`))
    assert.deepEqual((await folder.jobs('q')).waiting, jobs)
    assert.deepEqual(positionsIn(folder.report, /may run again/), jobs)
  },

  async 'N4: after a loss a parent keeps its steps and waits, so that none runs again'(folder) {
    const lost = folder.add('channels', { channel: 'news' })
    const { parent, lease } = withParent(folder)
    const first = folder.addStep(parent, lease, 'first')
    folder.work('steps', [first])
    folder.park(parent, lease, 'go', 1)
    folder.signal(parent, 'go')
    const next = folder.event('take', 'q', { max: 1, waits: true })
    const second = folder.addStep(parent, next, 'second')
    folder.park(parent, next, 'stop', 2)
    await folder.stop()
    const seen = async () => {
      const { queues } = await folder.state()
      const queue = queues.byName.get('q')!
      const steps = [first, second].map((n) => (findLink(queues, n) as Step | undefined)?.state)
      return {
        steps,
        ends: countEnds(queue, parent),
        isParked: isParked(queue, parent, NOW),
        ...(await folder.jobs('steps')),
      }
    }
    const before = await seen()
    assert.deepEqual(before, { steps: ['done', 'open'], ends: 2, isParked: true, waiting: [second], damaged: [] })
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(await seen(), before)
  },

  async 'N4: after a loss the failure that a workflow has compensated stays final'(folder) {
    const lost = folder.add('channels', { channel: 'news' })
    const { made, parent, lease } = withWorkflow(folder)
    const addStep = (name: string, lease: number, after: number): number =>
      folder.addStep(parent, lease, name, { went_on: { made, parent, lease, after } })
    const charge = addStep('charge', lease, 0)
    folder.event('finish', 'q', { lease, released: [parent], parked: [{ n: parent, after: 0 }] })
    const failed = [{ n: charge, attempt: 1, error: 'declined' }]
    folder.event('finish', 'steps', { lease: folder.event('take', 'steps', { max: 1 }), failed })
    const next = takeWorkflow(folder)
    folder.work('steps', [addStep('undo', next, 1)])
    folder.event('finish', 'q', { lease: next, failed: [{ n: parent, attempt: 1, error: 'x', final: true, cause: 1 }] })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    const { queues } = await folder.state()
    assert.match(`${whyFinal(queues, queues.byName.get('q')!, parent, false)}`, /has gone on after the failure/)
    assert.equal(queues.byName.get('steps')!.jobs.size, 0)
  },

  async 'N4: a step is named if it lives again because the end of its last lease is left out'(folder) {
    const lost = folder.add('channels', { channel: 'news' })
    const { parent, lease } = withWorkflow(folder)
    const charge = folder.addStep(parent, lease, 'charge')
    folder.event('expire', 'steps', { now: NOW + 1e6, ends: [folder.event('take', 'steps', { max: 1 })] })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(positionsIn(folder.report, /queue "steps".*may run again/), [charge])
  },

  async 'N3: a workflow is dead and named if its record needs a lost run'(folder) {
    const { parent, lease } = withWorkflow(folder)
    const lost = folder.event('run', 'q', { jobs: [parent], lease, name: 'book', index: 0, result: 1 })
    folder.event('finish', 'q', { lease, released: [parent] })
    await folder.compact()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(await folder.jobs('q'), { waiting: [], damaged: [parent] })
    assert.deepEqual(positionsIn(folder.report, /queue "q" has .* lost/), [parent])
  },

  async 'N3: a queue that is made again has workflows if a later declaration says so'(folder) {
    const lost = folder.setQueue('q', { workflow: true })
    const [job] = folder.addJobs('q', 1)
    folder.event('retry', 'q', { jobs: [job] })
    folder.event('set', 'q', { workflow: true, attempts: 7 })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    const { isWorkflow, settings } = (await folder.state()).queues.byName.get('q')!
    assert.deepEqual([isWorkflow, settings.attempts], [true, 7])
  },

  async 'N4: after a loss a queue is converted, and its leases end'(folder) {
    const lost = folder.add('channels', { channel: 'news' })
    const { parent, lease } = withParent(folder)
    folder.work('steps', [folder.addStep(parent, lease, 'charge')])
    folder.event('convert', 'q', { now: NOW + 1e6 })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    const { isWorkflow, leased, waits } = (await folder.state()).queues.byName.get('q')!
    assert.deepEqual([isWorkflow, leased, waits?.hasWaited(parent)], [true, 0, true])
  },

  async 'N3: a queue whose conversion is lost keeps the runs of its workflows'(folder) {
    const { parent, lease } = withParent(folder)
    folder.work('steps', [folder.addStep(parent, lease, 'charge')])
    folder.event('finish', 'q', { lease, released: [parent] })
    const lost = folder.event('convert', 'q', {})
    folder.event('run', 'q', { jobs: [parent], lease: takeWorkflow(folder), name: 'book', index: 0, result: 1 })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    const { isWorkflow, waits } = (await folder.state()).queues.byName.get('q')!
    assert.deepEqual([isWorkflow, waits?.records?.countRuns(parent)], [true, 1])
  },

  async 'N4: after a loss a sleep has ended if its job was taken again'(folder) {
    const lost = folder.add('channels', { channel: 'news' })
    const { parent, lease } = withParent(folder)
    const now = NOW - 10
    folder.event('wait', 'q', { now, jobs: [parent], lease, waits: [{ kind: 'sleep', name: 'nap', index: 0, ms: 5 }] })
    folder.event('finish', 'q', { now, lease, released: [parent], parked: [{ n: parent, after: 0 }] })
    const next = folder.event('take', 'q', { max: 1, waits: true })
    folder.event('finish', 'q', { lease: next, released: [parent] })
    await folder.stop()
    const ends = async () => countEnds((await folder.state()).queues.byName.get('q')!, parent)
    assert.equal(await ends(), 1)
    folder.zero(lost)
    await folder.salvage()
    assert.equal(await ends(), 1)
  },

  async 'N3: a job does not die of a signal beside the damage, which can be sent again'(folder) {
    const { parent, lease } = withParent(folder)
    folder.park(parent, lease, 'go')
    folder.signal(parent, 'go')
    const lost = folder.event('take', 'steps', { max: 1 })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(await folder.jobs('q'), { waiting: [parent], damaged: [] })
    assert.match(folder.report, /Send the signals again/)
  },

  async 'N3: a job is dead and named if its state needs a lost signal'(folder) {
    const { parent, lease } = withParent(folder)
    folder.park(parent, lease, 'go')
    const lost = folder.signal(parent, 'early')
    await folder.compact()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(await folder.jobs('q'), { waiting: [], damaged: [parent] })
    assert.deepEqual(positionsIn(folder.report, /queue "q" has .* lost/), [parent])
    assert.ok(!isParked((await folder.state()).queues.byName.get('q')!, parent, NOW))
  },

  async 'N3: a take that would get other jobs after a loss kills none'(folder) {
    folder.setQueue('q', { attempts: 1 })
    const [first, second] = folder.addJobs('q', 2)
    const lost = folder.event('drop', 'q', { jobs: [first] })
    const lease = folder.event('take', 'q', { max: 1 })
    folder.event('take', 'q', { max: 1, now: NOW + 1e6, ends: [lease] })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, [first, second])
  },

  async 'N3: a queue whose creation is lost is made again with its messages'(folder) {
    const lost = [folder.setQueue('idle'), folder.setQueue('busy'), folder.setQueue('again', { from: 'last' })]
    const [idle, busy, again] = ['idle', 'busy', 'again'].map((name) => folder.addJobs(name, 4))
    folder.work('busy', busy!.slice(0, 2))
    folder.event('set', 'again', { from: 'last' })
    await folder.stop()
    for (const n of lost) folder.zero(n)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('idle')).waiting, idle)
    assert.deepEqual((await folder.jobs('busy')).waiting, busy!.slice(2))
    assert.deepEqual((await folder.jobs('again')).waiting, again)
    assert.match(folder.report, /queue "idle" is made again/)
  },

  async 'N3: no limit refuses a message that was accepted'(folder) {
    folder.setQueue('q', { limit: 1 })
    const first = folder.add('publications', { channel: 'q', limited: true, payload: 1 })
    const lost = folder.work('q', [first])
    const second = folder.add('publications', { channel: 'q', limited: true, payload: 2 })
    const third = folder.add('publications', { channel: 'q', payload: 3 })
    await folder.stop()
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, [first, second, third])
  },

  async 'N3: the jobs of a missing file are dead, and a lost state is made from the lines'(folder) {
    const jobs = withJobs(folder)
    folder.work('q', jobs.slice(0, 5))
    await folder.compact()
    truncateSync(folder.path('archive/snapshot-1'), 10)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, jobs.slice(5))
    rmSync(folder.path('publications.jsonl'))
    await folder.salvage()
    assert.deepEqual(await folder.jobs('q'), { waiting: [], damaged: jobs.slice(5) })
  },

  async 'N3: the last lines are named as lost if only the state cache shows that they existed'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    await folder.keepStateCache()
    rmSync(folder.path('private/server.json'))
    truncateSync(folder.path('publications.jsonl'))
    await folder.salvage()
    assert.deepEqual(positionsIn(folder.report, /publications\.jsonl at/), jobs)
    assert.deepEqual(await folder.jobs('q'), { waiting: [], damaged: jobs })
  },

  async 'N5: an erasure whose own line is lost goes on'(folder) {
    const jobs = withJobs(folder)
    const lost = folder.add('cuts', { op: 'erase', now: NOW, kind: 'message', message: jobs[0] })
    await folder.stop()
    copyOpenErasures(folder.directory, (await folder.state()).storage)
    folder.zero(lost)
    await folder.salvage()
    assert.deepEqual(
      (await folder.state()).storage.open.map(({ n }) => n),
      [lost],
    )
    assert.deepEqual((await folder.jobs('q')).waiting, jobs.slice(1))
  },

  async 'N5: an erasure counts although the state no longer allows it'(folder) {
    const lost = folder.setQueue('q', { keep_ms: 3_600_000, deletable: true })
    folder.event('delete', 'q')
    const erasure = folder.add('cuts', { op: 'erase', now: NOW, kind: 'channel', channel: 'q', asked: true })
    await folder.stop()
    writeFileSync(folder.path('registry.json'), '{"users":[],"channels":["q"]}')
    folder.zero(lost)
    await folder.salvage()
    const { storage, channels } = await folder.state()
    assert.deepEqual(
      storage.open.map(({ n }) => n),
      [erasure],
    )
    assert.ok(!channels.has('q'))
  },

  async 'N5: an erasure with a receipt is open again if the files still have its lines'(folder) {
    const jobs = withJobs(folder)
    const erasure = folder.add('cuts', { op: 'erase', now: NOW, kind: 'message', message: jobs[0] })
    const proposal = { cut: 1, after: 0, now: NOW, ranks: [1], known: erasure, room: 0, piece: 1, eager: false }
    folder.add('cuts', { op: 'cut', ...proposal })
    folder.add('cuts', { op: 'built', cut: 1, now: NOW, sha256: 'a', erasures: [[erasure, 1]] })
    await folder.compact()
    const { open, receipts } = (await folder.state()).storage
    assert.deepEqual([open.map(({ n }) => n), receipts], [[erasure], []])
  },

  async 'N5: the journal brings back no line that a snapshot lacks, and its purge stays due'(folder) {
    const jobs = withJobs(folder)
    folder.add('channels', { channel: 'last' })
    const path = folder.path('publications.jsonl')
    writeFileSync(path, readFileSync(path, 'utf8').replace(/.*"q-5-.*\n/, ''))
    await folder.compact()
    folder.keepJournal()
    writeFileSync(folder.path('private/unclean'), '')
    folder.zero(jobs[50]!)
    await folder.salvage()
    assert.ok(!readFileSync(path).includes('q-5-'))
    assert.ok(existsSync(folder.path('private/unclean')))
  },

  async 'N6: a lost password locks every account that it may have concerned'(folder) {
    folder.add('logins', { user: 'bot' })
    claim(folder, 'ana', 'old')
    claim(folder, 'eva', 'old')
    const lost = [folder.add('passwords', { user: 'ana', hash: 'new', replaces: 'old' }), claim(folder, 'rui', 'first')]
    folder.add('passwords', { user: 'eva', hash: 'new', replaces: 'old' })
    await folder.stop()
    for (const n of lost) folder.zero(n)
    await folder.salvage()
    const passwords = Object.fromEntries((await folder.state()).passwords)
    assert.deepEqual(passwords, { ana: 'locked', eva: 'new', rui: 'outsider:locked' })
    assert.match(folder.report, /locked until .*: "ana", "rui"/)
  },

  async 'N6: a password counts without its login, and a user of whom only the name is left is locked'(folder) {
    const hash = claim(folder, 'ana', 'secret')
    const lost = claim(folder, 'rui', 'secret')
    await folder.stop()
    writeFileSync(folder.path('registry.json'), '{"users":["ana","rui"],"channels":[]}')
    for (const n of [hash - 1, lost - 1, lost]) folder.zero(n)
    await folder.salvage()
    assert.deepEqual(Object.fromEntries((await folder.state()).passwords), { ana: 'locked', rui: 'outsider:locked' })
  },

  async 'N6: a lost route locks the AMQP users and permissions that it may have concerned'(folder) {
    const seals = createHashSeals(new ClusterKey(Buffer.alloc(32)))
    const term = folder.add('routes', { op: 'hold', now: NOW, name: 'listener', address: '' })
    const store = (...routes: RouteChange[]): number => folder.add('routes', { op: 'set', now: NOW, term, routes })
    const hash = { algorithm: 'sha256', bytes: Buffer.alloc(36, 1) }
    const user = (name: string): RouteChange => routeOf({ section: 'users', entry: { name, tags: [] }, hash }, seals)
    const rights = (name: string): RouteChange => routeOf(fullPermissions(name, '/'), seals)
    store(user('ana'), rights('ana'), user('eva'), rights('eva'))
    const lost = store({ name: user('ana').name }, { name: rights('eva').name }, routeOfMark(MARKS.lostGuest))
    store(user('eva'), user('rui'), rights('rui'))
    await folder.stop()
    copyMarks(folder.directory, await folder.state())
    folder.zero(lost)
    await folder.salvage()
    const values = [...(await folder.state()).routes.values()].map(({ json }) => JSON.parse(json))
    const items = [...merge(readStored(values, seals), NO_SETTINGS).items.values()]
    const admitted = items.filter(({ hash, isBuiltIn }) => hash || isBuiltIn).map(({ entry }) => entry.name)
    const permitted = items.filter(({ entry }) => entry.read === '.*').map(({ entry }) => entry.user)
    assert.deepEqual({ admitted, permitted }, { admitted: ['eva', 'rui'], permitted: ['rui'] })
    assert.match(folder.report, /cannot log in until .*: "ana"\./)
    assert.match(folder.report, /allow nothing until .*: "ana" in "\/", "eva" in "\/"\./)
  },

  async 'N6: the queue of an AMQP client stays closed to others if its declaration is lost'(folder) {
    const term = folder.add('routes', { op: 'hold', now: NOW, name: 'listener', address: '' })
    const lost = folder.setQueue('mail', { term, keep_ms: 86_400_000 })
    const job = folder.add('publications', { channel: 'mail', term, payload: 1 })
    await folder.stop()
    for (const n of [term, lost]) folder.zero(n)
    await folder.salvage()
    assert.ok(isDeclared(await folder.state(), 'mail'))
    assert.deepEqual((await folder.jobs('mail')).waiting, [job])
  },

  async "N6: without the cluster's key, no key admits anybody"(folder) {
    withJobs(folder)
    await folder.stop()
    mkdirSync(folder.keysDir)
    const [whole, torn] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]
    for (const publicKey of [whole, torn]) storeEntry(folder.keysDir, { name: 'ana', publicKey, worker: null })
    mkdirSync(join(folder.keysDir, 'limited'))
    writeFileSync(join(folder.keysDir, 'limited', `${torn.toString('hex')}.json`), '{"format":1,"na')
    writeFileSync(join(folder.keysDir, 'cluster.json'), '{"secret":"12')
    await folder.salvage()
    const keys = [...listFiles(folder.keysDir).keys()].map((hex) => readEntry(folder.keysDir, Buffer.from(hex, 'hex'))!)
    assert.deepEqual(
      keys.map((key) => isRetired(key) && !isRemoved(key)),
      [true],
    )
    assert.ok(!existsSync(join(folder.keysDir, 'cluster.json')))
  },

  async 'N6: a flipped bit gives a key no other rights'(folder) {
    withJobs(folder)
    await folder.stop()
    const [publicKey, rights] = [Buffer.alloc(32, 1), { send: ['mail.'], work: [], read: [], manage: [] }]
    storeEntry(folder.keysDir, { name: 'ana', publicKey, worker: null, rights })
    const path = join(folder.keysDir, 'limited', `${publicKey.toString('hex')}.json`)
    writeFileSync(path, readFileSync(path, 'utf8').replace('mail.', 'mail*'))
    assert.equal(readEntry(folder.keysDir, publicKey), null)
    await folder.salvage()
    assert.ok(!existsSync(path))
    assert.match(folder.report, /admits nobody/)
  },

  async 'N7: a folder of several servers is refused, unless it is the last copy'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    folder.zero(jobs[0]!)
    writeFileSync(join(folder.dataDir, '.peers'), 'a,b,c\n')
    await assert.rejects(folder.salvage(), /several servers.*--last-copy/)
    mkdirSync(join(folder.dataDir, 'server-2'))
    await assert.rejects(folder.salvage({ isLastCopy: true }), /several servers/)
    rmSync(join(folder.dataDir, 'server-2'), { recursive: true })
    noteCluster(folder.dataDir, makeCluster('test', NEWEST_LEVEL))
    await folder.salvage({ isLastCopy: true })
    await folder.state()
    assert.ok(!existsSync(join(folder.dataDir, '.cluster')))
  },

  async 'N8: nothing changes in a folder that is in use, or without consent'(folder) {
    const jobs = withJobs(folder)
    await folder.stop()
    folder.zero(jobs[59]!)
    const before = readFileSync(folder.path('publications.jsonl'))
    const lock = await lockDirectory(folder.directory)
    await assert.rejects(folder.salvage(), /in use/).finally(lock.release)
    await assert.rejects(folder.salvage({ agree: () => Promise.reject(new Error('declined')) }), /declined/)
    assert.deepEqual(readFileSync(folder.path('publications.jsonl')), before)
    assert.deepEqual(folder.aside(), [])
  },

  async 'N8: no server starts after the deciding moment, and another run completes the work'(folder) {
    const jobs = withJobs(folder)
    await folder.compact()
    renameSync(folder.directory, join(folder.dataDir, 'salvaged'))
    mkdirSync(folder.path('private/damaged-earlier'), { recursive: true })
    writeFileSync(folder.path('publications.jsonl'), 'half deleted')
    writeFileSync(folder.path('notes.txt'), "the operator's")
    assert.throws(() => checkRestored({ dataDir: folder.dataDir, logAddress: null }), /not finished.*compasso salvage/)
    await folder.salvage()
    assert.deepEqual((await folder.jobs('q')).waiting, jobs)
    assert.ok(existsSync(folder.path('notes.txt')) && existsSync(folder.path('private/damaged-earlier')))
  },
}

/** These scenes take a plain job that has waited, which no take gets from the level of conversions on. */
const WITH_PLAIN_PARENTS = [
  'N4: after a loss a parent keeps its steps and waits, so that none runs again',
  'N4: after a loss a sleep has ended if its job was taken again',
]

export async function runScene(name: string): Promise<void> {
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-salvage-'))
  try {
    await SCENES[name]!(new Folder(dataDir, WITH_PLAIN_PARENTS.includes(name) ? LEVELS.conversions - 1 : NEWEST_LEVEL))
  } finally {
    rmSync(dataDir, { recursive: true, force: true })
  }
}

/** @param rule such as `N3`  @returns the first failure among that rule's scenes, if there is one */
export async function trySalvage(rule: string): Promise<string[]> {
  for (const name of Object.keys(SCENES).filter((one) => one.split(':')[0]!.split(', ').includes(rule)))
    try {
      await runScene(name)
    } catch (error) {
      return [`${name}: ${(error as Error).message}`]
    }
  return []
}
