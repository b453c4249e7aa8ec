/** The services of queues on one state, without a cluster: each request that makes an event is applied at once. */
import { createBufferedEvent } from '../../../src/core/records/event.ts'
import { makeLine } from '../../../src/core/records/lines.ts'
import { foldEvent } from '../../../src/core/writes/applying.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { makeOrigin, type Rank } from '../../../src/protocol/replica.ts'
import type { Caller } from '../../../src/protocol/rights.ts'
import {
  type Application,
  checkRequest,
  type Occasion,
  type Prepared,
  type WriteService,
} from '../../../src/protocol/service.ts'
import { createApplication, type State, withInternal } from '../../../src/services/index.ts'
import { deletionQuestionIn } from '../../../src/services/queues/deletions.ts'
import { createQueues, SIZES } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'

export const app = withInternal(createApplication()) as Application
export const START = 1_800_000_000_000

export function createBench(sizes: Partial<Sizes> = {}, level = NEWEST_LEVEL) {
  const state = { ...(app.create() as State), level, queues: createQueues({ ...SIZES, ...sizes }) }
  // There are no outages, unless a test watches for them.
  state.queues.uptime.provenAt = Number.POSITIVE_INFINITY
  const r = { app, state, window: createWindow(16), position: 0 }
  const bench = { state, now: START, apply, call, prepare, propose, cut, lines: [] as string[] }

  const deletions = new Map<string, number>()

  /** Says where a queue was deleted, as a server does from its files. */
  function prepareWithFiles(service: WriteService<unknown>, request: Data, occasion: Occasion): Prepared {
    const made = service.prepare(request, state, occasion)
    const question = 'data' in made ? deletionQuestionIn(made.data) : undefined
    question?.confirm(deletions.get(`${question.channel}\n${question.queue}`) ?? 0)
    return question === undefined ? made : service.prepare(request, state, occasion)
  }

  function apply(log: string, body: Data) {
    const n = r.position + 1
    const line = makeLine({ clock: n, origin: makeOrigin(1 as Rank, 1), seq: n, id: `id-${n}`, time: bench.now }, body)
    const blob = Buffer.from(line)
    const channel = state.queues.byName.get(body.queue as string)?.channel.name
    const code = foldEvent(r, createBufferedEvent(n, log, `id-${n}`, blob, 0, blob.length), 1)
    if (code === null && channel !== undefined && body.op === 'delete') deletions.set(`${channel}\n${body.queue}`, n)
    r.position = n
    bench.lines.push(line)
    return code
  }

  /** @returns the reply, or the refusal */
  // biome-ignore lint/suspicious/noExplicitAny: the tests look at replies of many shapes
  function call(name: string, data: Data, caller?: Caller): any {
    const service = app.services.get(name)!
    const checked = checkRequest(service.schema, data)
    if ('refusal' in checked) return checked.refusal
    if (service.ack === 'stateless') throw new Error(`${name} has no state`)
    const made =
      service.ack === 'read'
        ? service.read(checked.request, state, bench.now)
        : prepareWithFiles(service, checked.request, { id: `id-${r.position + 1}`, now: bench.now, caller })
    if ('refusal' in made) return made.refusal
    if (service.ack === 'read' || !('body' in made)) return 'data' in made ? made.data : made
    const code = apply((made.service ?? service).log, made.body)
    if (code !== null) return { code }
    const reply = service.successAt?.(r.position, checked.request, state) ?? service.success
    for (const { log, body } of made.followUps ?? []) apply(log, body)
    return reply
  }

  /** The event of a write, which is not applied. */
  function prepare(name: string, data: Data) {
    const service = app.services.get(name) as WriteService<unknown>
    const { request } = checkRequest(service.schema, data) as { request: Data }
    const made = prepareWithFiles(service, request, { id: 'unapplied', now: bench.now })
    if (!('body' in made)) throw new Error(`${name} makes no event`)
    return { log: (made.service ?? service).log, body: made.body }
  }

  /** Proposes a compaction that takes up all erasures. */
  function propose() {
    const { cuts, bases } = state.storage
    const terms = { ranks: [1], known: r.position, room: 1, piece: 1, eager: true }
    apply('cuts', { op: 'cut', now: bench.now, cut: cuts + 1, after: bases.at(-1)?.cut ?? 0, ...terms })
    return { cut: cuts + 1, position: r.position }
  }

  /** Also agrees on it. */
  function cut() {
    const base = propose()
    const erasures = state.storage.open.map(({ n }) => [n, 1])
    apply('cuts', { op: 'built', now: bench.now, cut: base.cut, sha256: '', erasures })
    return base
  }
  return bench
}
