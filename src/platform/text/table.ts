/** Formats rows as aligned columns. Numbers are aligned to the right. */
import { widthOf } from './width.ts'

export function table(rows: readonly (readonly (string | number)[])[], gap = 2): string[] {
  const widths: number[] = []
  for (const row of rows)
    row.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, widthOf(showCell(cell)))
    })
  return rows.map((row) =>
    row
      .map((cell, column) =>
        typeof cell === 'number'
          ? showCell(cell).padStart(widths[column]!)
          : cell + ' '.repeat(widths[column]! - widthOf(cell)),
      )
      .join(' '.repeat(gap))
      .trimEnd(),
  )
}

export function showCell(cell: string | number): string {
  if (typeof cell === 'string') return cell
  return Number.isInteger(cell) ? withCommas(String(cell)) : cell.toLocaleString('en')
}

/** Groups the digits before the point. The first call of `toLocaleString` would take a tenth of a command's time. */
export const withCommas = (number: string): string => number.replace(/(?<!\.\d*)\B(?=(\d{3})+\b)/g, ',')
