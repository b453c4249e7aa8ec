/** Requests: each is checked, and then answered, deferred or made into an event. */

import { diskAllows, diskUseOf } from '../../protocol/disk.ts'
import type { Data } from '../../protocol/envelope.ts'
import { isRetriable, type Refusal } from '../../protocol/errors.ts'
import { tick } from '../../protocol/lamport.ts'
import { makeLine, REFUSALS } from '../records/lines.ts'
import type { ClientRequest, Outcome } from '../types.ts'
import { admit } from '../writes/admit.ts'
import { DISK_FULL, ID_IN_USE, mayJoin, outcomeOf, UNAVAILABLE } from '../writes/answers.ts'
import { chainOf } from '../writes/chains.ts'
import { eventIdOf, isKeyed } from '../writes/key-ids.ts'
import { prepareWrite } from '../writes/prepare.ts'
import { codeOf, findId, NO_OUTCOME } from '../writes/window.ts'
import { type Deferred, type Follower, stateOf, type Write } from './state.ts'

const NO_LOG = UNAVAILABLE('the log does not answer in time; its cluster may have no quorum')

function reply(f: Follower, replyTo: unknown, outcome: Outcome): void {
  f.effects.push({ type: 'reply', replyTo, outcome, position: f.position })
}

export function handleRequest(f: Follower, asked: ClientRequest): void {
  const { replyTo, id, scope, rights, caller } = asked
  const admitted = admit(f, asked)
  if (!('service' in admitted)) return reply(f, replyTo, admitted)
  const { service, request } = admitted
  if (stateOf(f) !== 'following') return reply(f, replyTo, NO_LOG)
  const deadline = f.now + f.options.requestTimeoutMs
  if (service.ack === 'read') defer(f, { replyTo, id, service, request, deadline, rights })
  else handleWrite(f, { replyTo, id, scope, service, request, deadline, rights, caller }, false)
}

/** L4. The batch that is on its way does not count: it may be in the log already. */
function defer(f: Follower, asked: Omit<Deferred, 'batch'>): void {
  f.deferred.push({ batch: f.batches + 1, ...asked })
}

/** @param isFresh whether the state has everything that was acknowledged before the request arrived */
function handleWrite(f: Follower, sent: Write, isFresh: boolean): void {
  const write = isKeyed(sent) ? { ...sent, id: eventIdOf(f, sent) } : sent
  const { replyTo, id, service, request } = write
  const waiter = f.waiters.get(id)
  if (waiter !== undefined && !mayJoin(write, waiter.write)) return reply(f, replyTo, ID_IN_USE)
  if (waiter !== undefined) return void waiter.replyTos.push(replyTo)
  const known = findId(f.window, id)
  if (known !== NO_OUTCOME) return reply(f, replyTo, outcomeOf(f, known, write, true))
  if (!diskAllows(f.disk, diskUseOf(service, request))) return reply(f, replyTo, DISK_FULL)
  if (f.queuedBytes >= f.options.queueBytes) return reply(f, replyTo, UNAVAILABLE('too many events wait for the log'))
  const prepared = prepareWrite(f, service, request, { id: sent.id, now: f.agreed, caller: write.caller, disk: f.disk })
  if ('body' in prepared) {
    const first = prepared.service === undefined ? write : { ...write, service: prepared.service }
    addEvent(f, first, first.service.log, prepared.body, null)
    if (prepared.followUps !== undefined)
      for (const next of chainOf(write, prepared.followUps)) queueEvent(f, next, next.log, next.body)
    return
  }
  if (!isFresh) return defer(f, sent)
  if ('data' in prepared) return reply(f, replyTo, prepared)
  const { refusal } = prepared
  if (isRetriable(refusal.code)) return reply(f, replyTo, prepared)
  addEvent(f, write, REFUSALS, { service: service.name, code: refusal.code }, refusal)
}

function addEvent(f: Follower, write: Write, log: string, body: Data, refusal: Refusal | null): void {
  queueEvent(f, write, log, body)
  f.waiters.set(write.id, { write, replyTos: [write.replyTo], refusal })
}

export function queueEvent(f: Follower, { id, service }: Pick<Write, 'id' | 'service'>, log: string, body: Data): void {
  f.clock = tick(f.clock)
  const { clock, time } = f
  const seq = ++f.events
  const line = makeLine({ clock, origin: f.origin!, seq, id, time }, body)
  const bytes = Buffer.byteLength(line)
  f.queue.push({ service, body, id, seq, time, clock, log, line, bytes, position: f.position })
  f.queuedBytes += bytes
}

/** L3. Answers the clients that wait for an id, whichever server's event has decided it. */
export function settle(f: Follower, id: string, outcome: number): void {
  const waiter = f.waiters.get(id)
  if (waiter === undefined) return
  f.waiters.delete(id)
  const { write, replyTos, refusal } = waiter
  const isOwnRefusal = refusal !== null && refusal.code === codeOf(outcome)
  const answer = isOwnRefusal ? { refusal } : outcomeOf(f, outcome, write)
  for (const replyTo of replyTos) reply(f, replyTo, answer)
}

/** Goes on with the requests that waited for the batch that has just come back. */
export function resumeDeferred(f: Follower): void {
  for (const asked of takeDeferred(f, ({ batch }) => batch <= f.batches)) {
    const { service, replyTo, request } = asked
    if (service.ack === 'read') {
      const result = service.read(request, f.state, f.agreed, asked.rights)
      reply(f, replyTo, 'query' in result ? { query: result.query, stale: false } : result)
    } else handleWrite(f, { ...asked, service }, true)
  }
}

/** Answers requests that cannot wait any longer. Their events may still take effect; a retry with the same id tells. */
export function expireRequests(f: Follower): void {
  const limit = stateOf(f) === 'following' ? f.now : Number.POSITIVE_INFINITY
  for (const { replyTo } of takeDeferred(f, ({ deadline }) => deadline <= limit)) reply(f, replyTo, NO_LOG)
  for (const [id, { write, replyTos }] of f.waiters) {
    if (write.deadline > limit) break
    f.waiters.delete(id)
    for (const replyTo of replyTos) reply(f, replyTo, NO_LOG)
  }
}

/** Removes the oldest deferred requests, as long as they are due. */
function takeDeferred(f: Follower, isDue: (asked: Deferred) => boolean): Deferred[] {
  const first = f.deferred.findIndex((asked) => !isDue(asked))
  return f.deferred.splice(0, first === -1 ? f.deferred.length : first)
}
