/** Tracing with the real SDK, which registers itself in `globalThis`. The test plays the cluster. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { context, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { BasicTracerProvider, type ReadableSpan, type SpanProcessor } from '@opentelemetry/sdk-trace-base'
import type { WorkflowContext, WorkflowHandler, WorkflowJob } from '../../../src/client/client.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { waitFor } from '../../support/wait.ts'
import { type Answer, connectToFake, leaseOf, refusal } from './fake-broker.ts'

const ADDED = { n: 7, ns: [7], existed: [], after: 0 }
const REMOTE = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'x=1,y=2' }

function startSdk(t: TestContext, more: Partial<SpanProcessor> = {}): ReadableSpan[] {
  const spans: ReadableSpan[] = []
  const processor = { onStart() {}, onEnd: (span: ReadableSpan) => void spans.push(span), ...more } as SpanProcessor
  trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [processor] }))
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  t.after(() => {
    trace.disable()
    context.disable()
  })
  return spans
}

const inSpan = <Value>(name: string, run: () => Value): Promise<Value> =>
  trace.getTracer('test').startActiveSpan(name, (span) => Promise.resolve(run()).finally(() => span.end()))
const headerOf = (span: ReadableSpan) => `00-${span.spanContext().traceId}-${span.spanContext().spanId}-01`
const metasOf = (jobs: unknown) => (jobs as Data[]).map(({ meta }) => meta)

/** Runs one job, in a worker that starts within another trace. */
async function runJob(
  t: TestContext,
  { meta, isWorkflow }: Data,
  handler: (job: WorkflowJob & WorkflowContext) => unknown,
  answer: Answer = () => ADDED,
) {
  const takes = [leaseOf(1, { fresh: [1], jobs: [{ n: 1, attempt: 1, channel: 'q', payload: 1, meta }] })]
  const { client, sent } = await connectToFake(t, (request) => {
    if (request.service === 'step:wait') return null
    return request.service === 'queue.take' ? (takes.shift() ?? null) : answer(request)
  })
  trace
    .getTracer('test')
    .startActiveSpan('start-up', () =>
      isWorkflow ? client.workflow('q').work(handler as never) : client.work('q', handler as never),
    )
  await waitFor(() => sent('queue.finish').length > 0, 'the outcome')
  return sent
}

test('without a provider, a job gets no meta', async (t) => {
  const { client, sent } = await connectToFake(t, () => ADDED)
  await inSpan('request', () => client.queue('q').add(1))
  assert.equal('meta' in sent('enqueue')[0]!.data, false)
})

test("adds carry their span, unless the sender's meta has a trace or is full", async (t) => {
  const { client, sent } = await connectToFake(t, () => ADDED)
  const spans = startSdk(t)
  const queue = client.queue('q')
  const full = { a: 'x'.repeat(LIMITS.meta.bytes - 20) }
  await inSpan('request', () => queue.add(1))
  await queue.addMany([Object.freeze({ a: 1 }), REMOTE, full].map((meta) => ({ payload: 1, meta })))
  const [addSpan, request, addManySpan] = spans
  const [first, second] = sent('enqueue')
  assert.deepEqual(
    [addSpan!.name, addSpan!.kind, addSpan!.parentSpanContext],
    ['send q', SpanKind.PRODUCER, request!.spanContext()],
  )
  assert.deepEqual(first!.data.meta, { traceparent: headerOf(addSpan!) })
  assert.deepEqual(metasOf(second!.data.jobs), [{ a: 1, traceparent: headerOf(addManySpan!) }, REMOTE, full])
})

test("a handler continues its job's trace, and passes it to follow-ups", async (t) => {
  const spans = startSdk(t)
  const sent = await runJob(t, { meta: REMOTE }, async (job) => {
    await inSpan('own', () => job.send('next', 0))
    job.send('next', 1)
  })
  const [own, attempt] = spans
  assert.deepEqual(
    [attempt!.name, attempt!.kind, attempt!.parentSpanContext?.spanId, own!.spanContext().traceId],
    ['process q', SpanKind.CONSUMER, 'b'.repeat(16), 'a'.repeat(32)],
  )
  assert.deepEqual(
    metasOf(sent('queue.finish')[0]!.data.send),
    [own!, attempt!].map((span) => ({ ...REMOTE, traceparent: headerOf(span) })),
  )
})

test('a workflow passes its trace to its steps', async (t) => {
  const spans = startSdk(t)
  const sent = await runJob(
    t,
    { meta: REMOTE, isWorkflow: true },
    (job) => void job.step('s', { name: 'b' } as never, 1),
  )
  assert.deepEqual(metasOf(sent('step:add')[0]!.data.jobs), [{ ...REMOTE, traceparent: headerOf(spans[0]!) }])
})

test('a job with an invalid trace begins a new one, which shows its failure', async (t) => {
  const spans = startSdk(t)
  await runJob(t, { meta: { traceparent: 5 } }, () => Promise.reject(new Error('no')))
  assert.deepEqual(
    spans.map(({ parentSpanContext, status, events }) => [parentSpanContext, status, events[0]?.name]),
    [[undefined, { code: SpanStatusCode.ERROR, message: 'no' }, 'exception']],
  )
})

test('onDone and onError do not join the trace in which the worker was started', async (t) => {
  startSdk(t)
  const jobs = [1, 2].map((n) => ({ n, attempt: 1, channel: 'q', payload: n, meta: REMOTE }))
  const takes = [leaseOf(1, { jobs })]
  const { client } = await connectToFake(t, ({ service }) => (service === 'queue.take' ? (takes.shift() ?? null) : {}))
  const active = new Map<number, string | undefined>()
  const note = (_: unknown, { n }: { n: number }) => void active.set(n, trace.getActiveSpan()?.spanContext().spanId)
  const options = { concurrency: 2, onDone: note, onError: note }
  const handler: WorkflowHandler = ({ n }) => assert.equal(n, 1)
  trace.getTracer('test').startActiveSpan('start-up', () => client.work('q', options, handler))
  await waitFor(() => active.size === 2, 'both callbacks')
  assert.deepEqual([...active.values()], [undefined, undefined])
})

test('follow-ups go without the trace if they are too large with it', async (t) => {
  startSdk(t)
  const handler: WorkflowHandler = (job) => job.send('next', 1)
  const sent = await runJob(t, {}, handler, ({ data }) =>
    metasOf(data.send ?? [])[0] ? refusal('too_large', 'too long') : {},
  )
  const first = sent('queue.finish')[0]!
  const { data } = await waitFor(() => sent('queue.finish').find(({ id }) => id !== first.id), 'the next finish')
  assert.deepEqual(data.send, [{ channel: 'next', payload: 1 }])
})

for (const hook of ['onStart', 'onEnd'])
  test(`a span processor whose ${hook} throws affects no job`, async (t) => {
    startSdk(t, { [hook]: ({ name }: ReadableSpan) => assert.equal(name, 'start-up') })
    assert.equal((await (await connectToFake(t, () => ADDED)).client.queue('q').add(1)).n, 7)
    const sent = await runJob(t, {}, () => 5)
    assert.deepEqual(sent('queue.finish')[0]!.data.done, [{ n: 1, result: 5 }])
  })

test('an attempt links to its sender, names the type of its error, and has none if it only pauses', async (t) => {
  const spans = startSdk(t)
  await runJob(t, { meta: REMOTE }, () => JSON.parse('{'))
  await runJob(t, { meta: REMOTE }, (job) => job.postpone(1))
  const stored = { waits: [{ state: 'open', end: 0 }], ends: 0 }
  await runJob(
    t,
    { meta: REMOTE, isWorkflow: true },
    (job) => job.waitFor('go'),
    () => stored,
  )
  assert.deepEqual(
    spans.map(({ status, attributes }) => [status.code, attributes['error.type'] ?? attributes['compasso.outcome']]),
    [
      [SpanStatusCode.ERROR, 'SyntaxError'],
      [SpanStatusCode.UNSET, 'postponed'],
      [SpanStatusCode.UNSET, 'parked'],
    ],
  )
  assert.equal(spans[0]!.links[0]!.context.spanId, 'b'.repeat(16))
})
