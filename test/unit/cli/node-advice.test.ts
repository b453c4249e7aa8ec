/** What a node tells its operator is true for that node. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeAbsence } from '../../../src/cli/cluster/probe.ts'
import { warning } from '../../../src/cli/commands/doctor/finding.ts'
import { type AuditCounts, describeAudit } from '../../../src/cli/commands/status/audit.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import type { Logger } from '../../../src/platform/logger/logger.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'

function errorsOf(isAlone: boolean, isRunning: boolean): string {
  const errors: string[] = []
  const logger = { error: (text: string) => void errors.push(text) } as Logger
  const tracker = createDamageTracker(logger, 0, () => isAlone)
  tracker.found('publications', 'a block is zeroed')
  tracker.stuck('publications', isRunning)
  return errors.join('\n')
}

test('a single node is told to salvage, hears of no cluster, and gets the command at the end of the line', () => {
  for (const isRunning of [true, false]) {
    assert.match(
      errorsOf(true, isRunning),
      /^no server has a good copy of publications\.jsonl\. .*compasso\S* salvage$/,
    )
    assert.doesNotMatch(errorsOf(true, isRunning), /is down|cluster|folders away/)
    assert.match(errorsOf(false, isRunning), /If a server is down, start it\. .* the only copy of confirmed writes/)
  }
})

test('doctor keeps several remedies apart, and joins them only for JSON', () => {
  const { next, remedies } = warning('queues', 'two troubles', 'run this', 'run that')
  assert.deepEqual([next, remedies], ['run this; run that', ['run this', 'run that']])
})

test('status says that it counts the requests which dropped jobs', () => {
  assert.deepEqual(describeAudit({ key_refused: 3, jobs_dropped: 2 } as AuditCounts), [
    'security: refused keys 3, 2 requests dropped or purged jobs',
  ])
})

test("a peer with other ports is not to be started with this node's command", () => {
  const config = loadConfig({ PEERS: '127.0.0.1:100,127.0.0.1:200', PORT_OFFSET: '100', DATA_DIR: '/nonexistent' })
  const [own, other] = config.brokerUrls.map((url) => describeAbsence('refused', 'broker', url, config).advice)
  assert.match(own!, /for example with .* node$/)
  assert.equal(other, 'start that node as before, with its own DATA_DIR and PORT_OFFSET')
})
