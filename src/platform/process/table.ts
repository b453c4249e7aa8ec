/** Formats rows as aligned columns. Numbers are aligned to the right. */
export function table(rows: readonly (readonly (string | number)[])[], gap = 2): string[] {
  const widths: number[] = []
  for (const row of rows)
    row.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, showCell(cell).length)
    })
  return rows.map((row) =>
    row
      .map((cell, column) =>
        typeof cell === 'number' ? showCell(cell).padStart(widths[column]!) : cell.padEnd(widths[column]!),
      )
      .join(' '.repeat(gap))
      .trimEnd(),
  )
}

export const showCell = (cell: string | number): string => (typeof cell === 'number' ? cell.toLocaleString('en') : cell)
