/** A reporter for Node's test runner, which writes an `Outcome` without its output. */
import type { TestEvent } from 'node:test/reporters'
import type { Outcome } from './run.ts'

// biome-ignore lint/style/noDefaultExport: Node loads a reporter by its default export.
export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const outcome: Omit<Outcome, 'output'> = { passed: 0, skipped: 0, failed: [] }
  for await (const { type, data } of events) {
    if (type === 'test:pass' && data.details.type !== 'suite') outcome[data.skip ? 'skipped' : 'passed']++
    if (type !== 'test:fail') continue
    const { failureType, message } = data.details.error as Error & { failureType?: string }
    if (failureType !== 'subtestsFailed') outcome.failed.push({ test: data.name, message })
  }
  yield JSON.stringify(outcome)
}
