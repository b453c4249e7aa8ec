/** What a simulated server reads of its public files for queues. */
import { parseLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { type Disk, publicFile } from '../cluster/disk.ts'
import { contents, linesBetween } from '../cluster/file.ts'

function readItem(line: string, log: string): Data {
  const { n, time, body } = parseLine(line, log)!
  return { n, timestamp: time, ...body }
}

/** The items with positions in (after, upTo] whose lines contain a text. */
export function itemsOf(disk: Disk, log: string, after: number, upTo: number, text = '', most = Infinity): Data[] {
  const lines = linesBetween(contents(publicFile(disk, log)), after, upTo)
    .toString()
    .split('\n')
  return lines
    .filter((line) => line !== '' && line.includes(text))
    .slice(0, most)
    .map((line) => readItem(line, log))
}

export function itemAt(disk: Disk, log: string, n: number): Data | null {
  const bytes = contents(publicFile(disk, log))
  const start = bytes.lastIndexOf(`{"n":${n},"clock":`)
  return start === -1 ? null : readItem(bytes.toString('utf8', start, bytes.indexOf(10, start)), log)
}
