/** A server's public files, in memory. The real code searches and reads them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { positionAt, spans } from '../../../src/core/records/lines.ts'
import { DamageError } from '../../../src/platform/disk/damage.ts'
import type { Query } from '../../../src/protocol/service.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import type { PublicFiles } from '../../../src/store/files/files.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { MovedError } from '../../../src/store/files/moved.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import type { WholeLog } from '../../../src/store/files/whole.ts'

const QUERY_MS = 1

export class MemoryFiles {
  readonly archive = { manifest: null } as PublicFiles['archive']
  readonly #files = new Map<string, { bytes: Buffer; length: number }>()
  /** Called when a query has begun, and has not opened its file yet. */
  onQuery = (): void => {}
  #damage: { log: string; from: number; to: number } | null = null

  append(log: string, lines: Uint8Array): void {
    const file = this.#files.get(log) ?? { bytes: Buffer.alloc(0), length: 0 }
    const length = file.length + lines.length
    const bytes = length > file.bytes.length ? Buffer.concat([file.bytes], 2 * length) : file.bytes
    bytes.set(lines, file.length)
    this.#files.set(log, { bytes, length })
  }

  /** The lines stay as they are. A queue that was made after a compaction loads nothing before this. */
  switchTo(cut: number): void {
    if (this.#damage === null && cut > (this.archive.manifest?.cut ?? 0))
      Object.assign(this.archive, { manifest: { cut, position: 0, files: {}, queues: [] } })
  }

  /** Makes the lines between two positions unreadable, with both. No other server has them. */
  damage(log: string, first: number, last: number): void {
    const { bytes, length } = this.#files.get(log)!
    const isHit = ([start]: [number, number]): boolean =>
      first <= positionAt(bytes, start) && positionAt(bytes, start) <= last
    const hit = [...spans(bytes.subarray(0, length))].filter(isHit)
    const [from, to] = [hit[0]![0], hit.at(-1)![1]]
    this.#damage = { log, from, to }
    Object.assign(this.archive, { remnants: new Map([[log, { ranges: [[from, to]] }]]) })
  }

  repair(): void {
    this.#damage = null
    Object.assign(this.archive, { remnants: new Map() })
  }

  /** Switches to the snapshot that is without the damaged lines. */
  giveUp(cut: number, position: number): void {
    const { log, from, to } = this.#damage!
    const old = this.#files.get(log)!
    const bytes = Buffer.concat([old.bytes.subarray(0, from), old.bytes.subarray(to, old.length)])
    this.#files.set(log, { bytes, length: bytes.length })
    Object.assign(this.archive, { manifest: { cut, position, files: {}, queues: [] } })
    this.repair()
  }

  whole(log: string): WholeLog | null {
    const file = this.#files.get(log)
    if (file === undefined) return null
    const whole = { ...inMemory(log, file.bytes.subarray(0, file.length)), declared: CATALOG.of(log) }
    const damage = this.#damage
    if (damage?.log !== log) return whole
    const read: WholeLog['read'] = async (start, end) => {
      if (damage !== this.#damage) throw new MovedError()
      if (start < damage.to && damage.from < end) throw new DamageError(`${log}.jsonl is damaged`)
      return whole.read(start, end)
    }
    return { ...whole, read }
  }

  isBehind(): boolean {
    return false
  }

  async query(query: Query, upTo: number, open = this.whole.bind(this)): ReturnType<PublicFiles['query']> {
    this.onQuery()
    await sleep(QUERY_MS)
    return { ...(await queryLines(open(query.log), query, upTo)), position: upTo, stale: false }
  }
}
