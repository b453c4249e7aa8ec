/** One trace from Node's `start` through a workflow in Python to its step in Node, with both real SDKs. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import type { TestContext } from 'node:test'
import { promisify } from 'node:util'
import { trace } from '@opentelemetry/api'
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base'
import { connect } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'

/** It runs a workflow until that is parked on its step, and prints the span of that attempt. */
const WORKER = `
import sys, time, compasso
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider, export
trace.set_tracer_provider(provider := TracerProvider())
provider.add_span_processor(export.SimpleSpanProcessor(export.ConsoleSpanExporter()))
client = compasso.Client(key=sys.argv[1])
steps = client.queue("traced steps")
flows = client.workflow("traced")
flows.work(lambda job: job.step("a", steps, 0))
while "parked" not in flows.counts(): time.sleep(0.05)
client.close()
`

/** The provider is global, so no other test may run meanwhile. */
export async function crossTrace(t: TestContext, key: string): Promise<void> {
  if (!process.env.CI && spawnSync(PYTHON, ['-c', 'import opentelemetry.sdk']).status !== 0)
    return t.skip('opentelemetry-sdk is not installed')
  const exporter = new InMemorySpanExporter()
  trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }))
  t.after(() => trace.disable())
  const client = connect({ key })
  t.after(() => client.close(0))
  const [parents, steps] = [client.workflow('traced'), client.queue('traced steps')]
  await Promise.all([parents.set(), steps.set()])
  const { n } = await parents.start('a', 0)
  const { stdout } = await promisify(execFile)(PYTHON, ['-c', WORKER, key], { env: PYTHON_ENV, timeout: 60_000 })
  await new Promise((onDone) => steps.work({ onDone }, () => null))

  const [[send, step], python] = [exporter.getFinishedSpans(), JSON.parse(stdout)]
  assert.equal(python.parent_id, `0x${send!.spanContext().spanId}`)
  assert.equal(`0x${step!.parentSpanContext?.spanId}`, python.context.span_id)
  assert.equal(step!.spanContext().traceId, send!.spanContext().traceId)
  const own = {
    'messaging.destination.name': 'traced',
    'messaging.message.id': String(n),
    'compasso.outcome': 'parked',
  }
  assert.deepEqual(python.attributes, { ...step!.attributes, ...own })
}
