/** A server's public files, in memory. The real code searches and reads them. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Query } from '../../../src/protocol/service.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import type { PublicFiles } from '../../../src/store/files/files.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import type { WholeLog } from '../../../src/store/files/whole.ts'

const QUERY_MS = 1

export class MemoryFiles {
  readonly archive = { manifest: null } as PublicFiles['archive']
  readonly #files = new Map<string, { bytes: Buffer; length: number }>()

  append(log: string, lines: Uint8Array): void {
    const file = this.#files.get(log) ?? { bytes: Buffer.alloc(0), length: 0 }
    const length = file.length + lines.length
    const bytes = length > file.bytes.length ? Buffer.concat([file.bytes], 2 * length) : file.bytes
    bytes.set(lines, file.length)
    this.#files.set(log, { bytes, length })
  }

  /** The lines stay as they are. A queue that was made after a compaction loads nothing before this. */
  switchTo(cut: number): void {
    if (cut > (this.archive.manifest?.cut ?? 0))
      Object.assign(this.archive, { manifest: { cut, position: 0, files: {} } })
  }

  whole(log: string): WholeLog | null {
    const file = this.#files.get(log)
    return file ? { ...inMemory(log, file.bytes.subarray(0, file.length)), declared: CATALOG.of(log) } : null
  }

  isBehind(): boolean {
    return false
  }

  async query(query: Query, upTo: number, open = this.whole.bind(this)): ReturnType<PublicFiles['query']> {
    await sleep(QUERY_MS)
    return { ...(await queryLines(open(query.log), query, upTo)), position: upTo, stale: false }
  }
}
