/**
 * Drives a real store with seeded writes, compactions, erasures and restarts. The ring of last lines and the reads by
 * position must agree with a plain reading of its files, since a line that they miss makes a job count as erased.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createRandom } from '../../../sim/random.ts'
import type { Server } from './store-harness.ts'

// The modules size their budgets as they load. In such a container, the ring has 1 MiB, and wraps often.
process.constrainedMemory = () => 128 << 20
const { readLinesAt } = await import('../../../src/store/files/by-position.ts')
const { readAgainIfMoved } = await import('../../../src/store/files/moved.ts')
const { createChannels: begin, call, cut, namesIn, publish } = await import('./archive-harness.ts')
const { keepInMemory, newDirectory, removeDirectories, start } = await import('./store-harness.ts')

keepInMemory()
after(removeDirectories)

const LOG = 'publications'
const ROUNDS = 48

/** The model: all lines of the segments and the live file, by position. */
function linesOnDisk(directory: string): Map<number, string> {
  const segments = namesIn(directory, 'archive').filter((name) => name.startsWith(`${LOG}.`))
  const paths = [...segments.map((name) => `archive/${name}`), `${LOG}.jsonl`]
  const lines = paths.flatMap((path) => readFileSync(join(directory, path), 'latin1').split('\n').slice(0, -1))
  return new Map(lines.map((line) => [Number.parseInt(line.slice('{"n":'.length), 10), `${line}\n`]))
}

class Run {
  server: Server
  readonly seen = { fromRing: 0, overwritten: 0, wholeEnds: 0 }
  readonly #directory: string
  readonly #random: ReturnType<typeof createRandom>
  #lines = new Map<number, string>()
  /** The positions that no policy removes, like those of open jobs. */
  readonly #kept = new Set<number>()
  readonly #erased = new Set<number>()

  constructor(seed: number, directory: string, server: Server) {
    this.#random = createRandom(seed)
    this.#directory = directory
    this.server = server
  }

  async write(): Promise<void> {
    const random = this.#random
    const before = this.#inRing()
    for (let groups = random.between(1, 6); groups > 0; groups--) {
      const channel = random.pick(['kept', 'short', 'short'])
      const text = random.pick(['a', 'b', '"']).repeat(random.between(1, random.pick([40, 4000, 30_000, 65_000])))
      const first = this.server.replica.position + 1
      await publish(this.server, channel, random.between(1, text.length > 4000 ? 4 : 15), text)
      for (let n = first; channel === 'kept' && n <= this.server.replica.position; n++) this.#kept.add(n)
      // Lines of other logs leave gaps.
      if (random.chance(0.3)) await call(this.server, 'login', { user: `user-${first}` })
    }
    const left = new Set(this.#inRing())
    this.seen.overwritten += before.filter((n) => !left.has(n)).length
  }

  async compact(): Promise<void> {
    await cut(this.server, { piece: this.#random.pick([200_000, 3_000_000]), eager: this.#random.chance(0.3) })
  }

  async eraseNewest(): Promise<void> {
    const message = Math.max(...this.#kept)
    this.#kept.delete(message)
    await call(this.server, '(erase)', { kind: 'message', message })
    await this.compact()
    await this.server.feed({ type: 'purge' })
    this.#erased.add(message)
  }

  async restart(): Promise<void> {
    await (this.#random.chance(0.5) ? this.server.stop() : this.server.close())
    this.server = await start(this.#directory)
  }

  /** Takes jobs until some work has ended. Their number varies with the machine, so they have their own choices. */
  async takeDuring(work: () => Promise<void>): Promise<void> {
    const random = createRandom(this.#random.between(1, 1 << 30))
    let hasEnded = false
    const take = async (): Promise<void> => {
      while (!hasEnded) {
        const jobs = [...this.#kept].filter((n) => this.#lines.has(n) && random.chance(0.02))
        this.#compare(jobs, await this.#read(jobs, 0))
        await nextTurn()
      }
    }
    const working = work().finally(() => {
      hasEnded = true
    })
    await Promise.all([working, take()])
  }

  async check(): Promise<void> {
    const random = this.#random
    const { files } = this.server.store
    this.#lines = linesOnDisk(this.#directory)
    for (const n of this.#kept) assert.ok(this.#lines.has(n), `line ${n} is lost`)
    for (const n of this.#erased) assert.ok(!this.#lines.has(n), `line ${n} is not erased`)
    if (random.chance(0.7)) await files.indexed()
    const positions = this.#positions()
    const jobs = positions.filter((n) => this.#kept.has(n) || this.#erased.has(n)).slice(-40)
    this.#compare(jobs, await this.#read(jobs, 0))
    for (const n of jobs.slice(0, 8)) this.#compare([n], await this.#read([n], 0))
    const takes = [0.003, 0.01, 0.03, 0.3].map((share) => positions.filter(() => random.chance(share)))
    const found = await Promise.all(takes.map((some) => this.#read(some, files.archive.manifest?.position ?? 0)))
    for (const [index, some] of takes.entries()) this.#compare(some, found[index]!)
    this.#checkEnds()
  }

  /** If the ring claims to have all lines after a position, they are those of the files. */
  #checkEnds(): void {
    const positions = this.#positions()
    this.seen.fromRing += this.#inRing().length
    for (const n of positions.slice(-200).filter(() => this.#random.chance(0.03))) {
      const end = this.server.store.files.whole(LOG)!.lastLines!.after(n, Number.POSITIVE_INFINITY)
      if (end === null) continue
      const later = positions.slice(n).map((one) => this.#lines.get(one) ?? '')
      assert.ok(end.toString('latin1') === later.join(''), `the lines after ${n} differ`)
      this.seen.wholeEnds++
    }
  }

  #positions(): number[] {
    return Array.from({ length: this.server.replica.position + 1 }, (_, index) => index + 1)
  }

  #inRing(): number[] {
    const positions = this.#positions()
    const lent = this.server.store.files.whole(LOG)?.lastLines?.lend(positions)
    return positions.filter((_, index) => lent?.[index])
  }

  #read(positions: number[], removedUpTo: number): Promise<(Buffer | null)[]> {
    const { store } = this.server
    return readAgainIfMoved(async () => {
      const file = store.files.whole(LOG)
      return file ? readLinesAt(file, positions, removedUpTo) : []
    })
  }

  #compare(positions: number[], found: (Buffer | null)[]): void {
    const wrong = positions.filter((n, index) => found[index]?.toString('latin1') !== this.#lines.get(n))
    assert.deepEqual(wrong, [], `lines ${wrong} differ`)
  }
}

for (const seed of [1, 2])
  test(`lines by position are those of the files, through wraps, switches, erasures and restarts (${seed})`, async (t) => {
    const directory = newDirectory()
    const run = new Run(seed, directory, await start(directory))
    t.after(() => run.server.close())
    await begin(run.server)
    for (let round = 1; round <= ROUNDS; round++) {
      await run.takeDuring(() => run.write())
      if (round % 16 === 0) await run.takeDuring(() => run.eraseNewest())
      else if (round % 7 === 0) await run.takeDuring(() => run.compact())
      else if (round % 20 === 0) await run.restart()
      await run.check()
    }
    assert.ok(Math.min(...Object.values(run.seen)) > 10, JSON.stringify(run.seen))
  })
