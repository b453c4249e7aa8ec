/** Fits help and tables into the width of the terminal. Lines are broken between words, and nothing is cut off. */

import { showCell, table } from '../../platform/text/table.ts'
import { widest, widthOf } from '../../platform/text/width.ts'
import { terminalWidth, wrap, wrapAt } from '../../platform/text/wrap.ts'

type Cell = string | number

/** Two spaces mark a line of a help text as an example, or as a term with its explanation. */
const LAID_OUT = /^(.* {2})(\S.*)$/

/** Fills the paragraphs of a help text anew, and breaks explanations. Examples stay whole, so that they can be copied. */
export function fitHelp(text: string, width = terminalWidth()): string {
  const isProse = (line: string): boolean => line !== '' && !LAID_OUT.test(line)
  const lines: string[] = []
  for (const line of text.split('\n')) {
    const last = lines.at(-1) ?? ''
    if (widthOf(last) > width && isProse(last) && isProse(line)) lines[lines.length - 1] = `${last} ${line}`
    else lines.push(line)
  }
  const fit = (line: string): string => {
    const [, term = '', explanation = line] = LAID_OUT.exec(line) ?? []
    return term !== '' && term.trim() === '' ? line : term + wrapAt(widthOf(term), explanation, width)
  }
  return lines.map(fit).join('\n')
}

const GAP = 2

/** The lines of a table. If it is too wide, the widest cells take several lines; if that is not enough, the gaps shrink. */
export function fitTable(rows: readonly (readonly Cell[])[], width = terminalWidth()): string[] {
  const columns = (rows[0] ?? []).map((_, index) => {
    const texts = rows.map((row) => showCell(row[index] ?? ''))
    return { width: widest(texts), least: widest(texts.flatMap((text) => text.split(' '))) }
  })
  let excess = columns.reduce((sum, column) => sum + column.width + GAP, -GAP) - width
  for (; excess > 0; excess--) {
    const [shrinking] = columns.filter((column) => column.width > column.least).sort((a, b) => b.width - a.width)
    if (shrinking === undefined) break
    shrinking.width--
  }
  const broken = rows.flatMap((row) => {
    const cells = row.map((cell, index) =>
      typeof cell === 'number' ? [cell] : wrap(cell, columns[index]?.width ?? width),
    )
    const height = Math.max(...cells.map(({ length }) => length))
    return Array.from({ length: height }, (_, line) => cells.map((pieces) => pieces[line] ?? ''))
  })
  return table(broken, excess > 0 ? 1 : GAP)
}
