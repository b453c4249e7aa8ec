/** The notes are in folders to which every user of the host may write, and everybody is told their names. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, linkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { offerKeyNote, readKeyNote } from '../../../src/platform/keys/key-note.ts'

const PORT = 1
const NOTE = { token: randomBytes(32).toString('hex'), keysDir: '/data/keys' }

const pathOf = (id: string): string =>
  ['/dev/shm', '/tmp'].map((folder) => `${folder}/compasso-${PORT}-${id}`).find((path) => existsSync(path))!

/** @returns the id of a note that `make` has put beside another one */
function plant(t: TestContext, beside: string, make: (path: string) => void): string {
  const id = randomBytes(16).toString('hex')
  const path = beside.slice(0, -id.length) + id
  make(path)
  t.after(() => rmSync(path))
  return id
}

test("a note is read only under its own name, and only if it is its owner's secret", (t) => {
  const id = offerKeyNote(PORT, NOTE)()!
  const own = pathOf(id)
  assert.deepEqual(readKeyNote(PORT, id), NOTE)
  const makers = {
    symbolic: (path: string) => symlinkSync(own, path),
    readable: (path: string) => execFileSync('install', ['-m', '644', own, path]),
    pipe: (path: string) => execFileSync('mkfifo', ['-m', '600', path]),
    hard: (path: string) => linkSync(own, path),
  }
  for (const [name, make] of Object.entries(makers))
    assert.equal(readKeyNote(PORT, plant(t, own, make)), undefined, name)
})

test('a note that was removed gets a new id, also if another file has taken its name', (t) => {
  const offer = offerKeyNote(PORT, NOTE)
  const first = offer()!
  assert.equal(offer(), first)
  const path = pathOf(first)
  rmSync(path)
  writeFileSync(path, `${NOTE.token}\n/elsewhere`, { mode: 0o644 })
  t.after(() => rmSync(path))
  assert.deepEqual(readKeyNote(PORT, offer()), NOTE)
})

test('the note of a killed process goes when the next one on its port writes its own', () => {
  const [killed, other] = [offerKeyNote(PORT, NOTE)(), offerKeyNote(10 * PORT, NOTE)()]
  offerKeyNote(PORT, NOTE)()
  assert.deepEqual([readKeyNote(PORT, killed), readKeyNote(10 * PORT, other)], [undefined, NOTE])
})
