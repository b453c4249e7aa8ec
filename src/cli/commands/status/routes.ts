/** Says which servers exchange their messages through the proxy. */
import type { Row } from '../../cluster/status.ts'

/** No line if all talk directly. */
export function describeRoutes(rows: readonly Row[]): string[] {
  const pairs = new Set<string>()
  for (const { rank, status } of rows)
    for (const other of status?.throughProxy ?? []) pairs.add(`${Math.min(rank, other)} and ${Math.max(rank, other)}`)
  if (pairs.size === 0) return []
  const isAll = rows.length > 2 && pairs.size === (rows.length * (rows.length - 1)) / 2
  return [`route: through the proxy between ${isAll ? 'all servers' : `servers ${[...pairs].join(', ')}`}`]
}
