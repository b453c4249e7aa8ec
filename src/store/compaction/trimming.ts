/** Takes some jobs out of a line that tells of several (K33). All other bytes stay, because results must stay exact. */
import { textOf } from '../../core/records/lines.ts'
import type { JobLines } from '../../protocol/logs.ts'
import { elementsAt, membersAt, valueAt } from '../../protocol/payload/text.ts'
import type { Line } from './file-access.ts'

export function withoutJobs({ lists, notes }: JobLines, line: Line, jobs: ReadonlySet<unknown>): Line {
  const fields = { ...line.fields }
  let text = textOf(line.blob, line.start, line.end)
  for (const name of [...lists, ...notes]) {
    const list = fields[name]
    if (!Array.isArray(list)) continue
    const stays = (_: unknown, index: number): boolean => !jobs.has(list[index]?.n ?? list[index])
    const start = membersAt(text, 0).get(name)!
    const kept = elementsAt(text, start)
      .filter(stays)
      .map((at) => valueAt(text, at))
    text = `${text.slice(0, start)}[${kept.join(',')}]${text.slice(start + valueAt(text, start).length)}`
    fields[name] = list.filter(stays)
  }
  const blob = Buffer.from(text)
  return { ...line, blob, start: 0, end: blob.length, fields }
}
