/** What a simulated server reads of its public files for queues. */

import { parseLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { PUBLICATIONS } from '../../src/services/publication.ts'
import type { OwnSnapshot } from '../../src/services/queues/erased.ts'
import type { Queue } from '../../src/services/queues/types.ts'
import { ARCHIVE, archivedOf } from '../../src/store/compaction/manifest.ts'
import { fileAt } from '../cluster/archive.ts'
import { publicFile } from '../cluster/disk.ts'
import { contents, linesBetween } from '../cluster/file.ts'
import type { SimServer } from '../cluster/types.ts'

function readItem(line: string, log: string): Data {
  const { n, time, body } = parseLine(line, log)!
  return { n, timestamp: time, ...body }
}

export const baseOf = ({ scheduler }: SimServer): OwnSnapshot => scheduler?.base?.manifest ?? { cut: 0, position: 0 }

export function floorOf({ scheduler }: SimServer, { channel }: Queue): number {
  const { floors } = archivedOf(scheduler?.base?.manifest ?? null, PUBLICATIONS)
  return floors.find(([name]) => name === channel.name)?.[1] ?? 0
}

/** The live file, after those segments that have positions above `after`. */
function bytesOf({ disk, scheduler }: SimServer, log: string, after: number): Buffer {
  const live = contents(publicFile(disk, log))
  const pieces = archivedOf(scheduler?.base?.manifest ?? null, log).pieces.filter(({ last }) => last > after)
  const archived = pieces.map(({ name, bytes }) => contents(fileAt(disk, `${ARCHIVE}/${name}`)!).subarray(0, bytes))
  return archived.length === 0 ? live : Buffer.concat([...archived, live])
}

/** The items with positions in (after, upTo] whose lines contain a text. */
export function itemsOf(server: SimServer, log: string, after: number, upTo: number, text = '', most = Infinity) {
  const lines = linesBetween(bytesOf(server, log, after), after, upTo)
    .toString()
    .split('\n')
  return lines
    .filter((line) => line !== '' && line.includes(text))
    .slice(0, most)
    .map((line) => readItem(line, log))
}

export function itemAt(server: SimServer, log: string, n: number): Data | null {
  const bytes = bytesOf(server, log, n - 1)
  const start = bytes.lastIndexOf(`{"n":${n},"clock":`)
  return start === -1 ? null : readItem(bytes.toString('utf8', start, bytes.indexOf(10, start)), log)
}
