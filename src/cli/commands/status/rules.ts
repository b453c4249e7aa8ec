/** Finds out which feature level is in force. */
import type { RulesStatus } from '../../../protocol/levels.ts'
import type { Row } from '../../cluster/status.ts'

/** What the server with the newest version says; null if no server is a member. */
export function rulesAmong(rows: readonly Row[]): RulesStatus | null {
  const all = rows.flatMap(({ status }) => status?.rules ?? [])
  return all.sort((a, b) => b.knows - a.knows || b.level - a.level || a.away.length - b.away.length)[0] ?? null
}
