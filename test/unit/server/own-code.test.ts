/** During an upgrade in place, a server's thread would load another version from the disk. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { appendFileSync, cpSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import { createStorage } from '../../../src/protocol/storage.ts'
import { FOLDERS, OTHER_CODE } from '../../../src/server/storage/own-code.ts'
import type { SurveyTask } from '../../../src/server/storage/threads.ts'
import { createApplication } from '../../../src/services/index.ts'
import { pinnedLinesOf } from '../../../src/services/queues/pinned-lines.ts'
import type { SnapshotStore } from '../../../src/store/directory/snapshot-store.ts'
import { DIST, importsOf, ROOT } from '../../runner/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const SOURCE = join(DIST, 'src')
const WORKER = join('server', 'storage', 'worker.js')

const surveyOf = (directory: string): SurveyTask => ({
  type: 'survey',
  plan: { directory, cut: null, previous: null, live: {} },
  named: new Set(),
  options: {
    position: 0,
    own: [],
    erasures: [],
    level: 8,
    calendar: [],
    now: 0,
    undatedNow: 0,
    policies: createStorage().policies,
    holds: pinnedLinesOf(createApplication().create()),
  },
})

/** Loads `threads.js` from a copy of the code, as a server does at its start. */
async function startCopy(t: TestContext) {
  const root = temporaryFolder(t)
  const source = join(root, 'src')
  for (const name of ['package.json', 'node_modules']) symlinkSync(join(ROOT, name), join(root, name))
  for (const folder of FOLDERS)
    cpSync(join(SOURCE, folder), join(source, folder), { recursive: true, filter: (path) => !path.endsWith('.map') })
  const threads: typeof import('../../../src/server/storage/threads.ts') = await import(
    pathToFileURL(join(source, 'server', 'storage', 'threads.js')).href
  )
  return { source, survey: () => threads.runInThread({} as SnapshotStore, surveyOf(root), () => 0, t.signal) }
}

test('a server refuses to run changed code in its thread, and runs it again when it is restored', async (t) => {
  const { source, survey } = await startCopy(t)
  const changed = join('store', 'compaction', 'filter.js')
  appendFileSync(join(source, changed), '// another version\n')
  await assert.rejects(survey(), { message: OTHER_CODE })
  cpSync(join(SOURCE, changed), join(source, changed))
  assert.deepEqual((await survey()).goes, { lines: 0, bytes: 0 })
})

test('a server takes no result from the thread of a version that does not compare code', async (t) => {
  const { source, survey } = await startCopy(t)
  const older = `import { parentPort } from 'node:worker_threads'
    parentPort.on('message', () => parentPort.postMessage({ ended: { result: {} }, heapBytes: 0 }))`
  writeFileSync(join(source, WORKER), older)
  await assert.rejects(survey(), { message: OTHER_CODE })
})

test('a thread does nothing for a server of a version that does not compare code', async (t) => {
  const worker = new Worker(join(SOURCE, WORKER), { execArgv: [] })
  t.after(() => worker.terminate())
  worker.postMessage({ job: surveyOf(temporaryFolder(t)), pace: new Int32Array(new SharedArrayBuffer(8)) })
  const [{ ended }] = await once(worker, 'message')
  assert.deepEqual(ended, { error: OTHER_CODE, damaged: null })
})

test('the digest covers every module of the thread', () => {
  const modules = [...importsOf(join(SOURCE, WORKER))].map((path) => relative(SOURCE, path))
  assert.ok(modules.includes(join('services', 'index.js')))
  assert.deepEqual(
    modules.filter((path) => !FOLDERS.some((folder) => path.startsWith(folder))),
    [],
  )
})
