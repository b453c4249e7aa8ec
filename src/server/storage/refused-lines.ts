/**
 * Reports stored lines that have lost their effect. The server goes on, because that is no proof of a fault: a plug-in
 * that has since been changed or removed may have written the line, or switched a built-in feature off.
 */
import type { Logger } from '../../platform/logger/logger.ts'
import type { RefusedLine } from '../../protocol/service.ts'

type Report = (line: RefusedLine) => void

/** Passes on the first line of each file and code, because one lost queue makes all its later lines fail too. */
export function firstOfEachKind(report: Report): Report {
  const seen = new Set<string>()
  return (line) => {
    const kind = `${line.log} ${line.code}`
    if (!seen.has(kind)) report(line)
    seen.add(kind)
  }
}

export const logRefusedLines = (logger: Pick<Logger, 'error'>): Report =>
  firstOfEachKind(({ log, n, code }) =>
    logger.error(
      { file: `${log}.jsonl`, position: n, code },
      'a stored line has lost its effect, and later ones may have too; unless a plug-in was changed, stop this server and copy its folder',
    ),
  )
