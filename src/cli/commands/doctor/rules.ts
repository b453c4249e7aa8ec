/** The check of `doctor` that says whether an upgrade is finished. */
import { describeRules } from '../../../protocol/levels.ts'
import { isGated } from '../../../upgrade/gate.ts'
import type { Row } from '../../cluster/status.ts'
import { rulesAmong } from '../status/rules.ts'
import { type Finding, fine, warning, wrong } from './finding.ts'

export function checkRules(rows: readonly Row[], isSingleNode: boolean): Finding[] {
  const rules = rulesAmong(rows)
  if (rules === null) return []
  if (rules.level >= rules.knows) return [fine('rules', describeRules(rules))]
  if (isGated(rules, rules.level)) return [wrong('rules', 'clients are refused', describeRules(rules))]
  const how = isSingleNode ? 'restart the node' : 'run ref and every server in the new version'
  const next = `to finish the upgrade, ${how} without HOLD_RULES; there is no way back then`
  return [warning('rules', describeRules(rules), next)]
}
