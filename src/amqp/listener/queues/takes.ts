/**
 * The takes of a replicated queue, one at a time. Each states what it rests on, so that a late one does no harm
 * (services/queues/listeners/fences.ts).
 *
 * A take for consumers that wait is *idle*: it sends nothing until the server's watch says that the queue has work
 * (D36), or the listener adds messages. If no server in this thread watches the queue, it waits in a broker instead.
 *
 * If the listener expects to have the messages in memory, the take is a *line take*: it is attached to its queue's last
 * line of the turn (D37). Otherwise it is a part of its own, whose answer brings the jobs' lines.
 */
import { CallError } from '../../../client/error.ts'
import type { WatchEnd } from '../../../protocol/direct-link.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { DeliveryOrderKind, DeliveryOrderReply } from '../../../services/queues/listeners/delivery-order.ts'
import type { Taken } from '../../../services/queues/take.ts'
import type { Term } from '../term.ts'
import { Part, type Source } from '../turns.ts'
import type { StoredList } from './additions.ts'
import type { NativeJob, NativeLease } from './native.ts'
import { QueueMemory } from './queue-memory.ts'
import type { TakeOptions } from './store.ts'

const WAIT_MS = 25_000
/** If queues may become dormant, a take waits in a broker only for this long. */
const AWAKE_MS = 1000

export type TakenQueue = {
  readonly queue: string
  readonly made: number
  hasLarge: boolean
  readonly ordersByDue: boolean
}

/** With an error, the lease is empty. */
export type OnLease = (error: Error | null, lease: NativeLease) => void

type Take = {
  max: number
  readonly ahead: number
  readonly options: TakeOptions
  readonly then: OnLease
  /**
   * - `idle`: it has no reason to ask yet.
   * - `due`: the next turn sends it, if its consumers still wait.
   * - `owed`: the next turn must send it as a part, because it may have leased jobs already.
   */
  stage: 'idle' | 'due' | 'owed' | 'sent'
  /** Whether its next part waits in a broker. */
  polls: boolean
  /** Whether it goes on waiting after an empty answer. */
  isWatched: boolean
  /** Whether the watch has found work which the last part has not got. */
  wasInVain: boolean
  /** The part to repeat. The same id gets the same lease. */
  again: Part | null
  /** These end the watch, and the sleep of a dormant queue or the wait in a broker. */
  endWatch: (() => void) | null
  endPoll: (() => void) | null
}

export class Takes implements Source {
  readonly kind = 'taking'
  /** The newest lease that a reply has brought. */
  known = 0
  readonly #term: Term
  readonly #worker: string
  readonly #queue: TakenQueue
  readonly #deliveryOrder: DeliveryOrderKind | undefined
  readonly #memory: QueueMemory
  #take: Take | null = null
  /** The part to which the take is attached, or may be attached if that is of this turn. */
  #carrier: Part | null = null
  /** Whether the last take for consumers has found nothing, and nothing was written since it began. */
  #isDrained: boolean

  /** @param worker the name under which the listener takes jobs */
  constructor(term: Term, worker: string, queue: TakenQueue, isEmpty: boolean, deliveryOrder?: DeliveryOrderKind) {
    this.#term = term
    this.#worker = worker
    this.#queue = queue
    this.#deliveryOrder = deliveryOrder
    this.#memory = new QueueMemory(term.recent)
    this.#isDrained = isEmpty
  }

  /** `then` is never called before this returns. @param ahead how many jobs it may get beyond `max` */
  begin(max: number, ahead: number, options: TakeOptions, then: OnLease): void {
    const take: Take = {
      max,
      ahead,
      options,
      then,
      stage: 'idle',
      polls: false,
      isWatched: false,
      wasInVain: false,
      again: null,
      endWatch: null,
      endPoll: null,
    }
    this.#take = take
    if (options.wait === undefined) return this.#sendSoon(take, 'owed')
    options.wait.onOver = () => this.#endWait(take)
    this.#wait(take)
  }

  /** Call this when a job may have become ready. It only saves time: the servers list the queue as due anyway. */
  wake(): void {
    this.#isDrained = false
    this.#term.dormancy.wake(this.#queue.made)
  }

  /** This part leaves in this turn, and only closes jobs. */
  noteClosing(part: Part): void {
    if (this.#take?.stage === 'due' && part.data.made === this.#queue.made) this.#carrier = part
  }

  /** This part leaves in this turn with new messages, whose commit an idle take shares. */
  noteAdding(part: Part, hasOriginals: boolean): void {
    const take = this.#take
    if (!hasOriginals) this.#memory.expect(false)
    if (take?.stage === 'idle' && take.isWatched) {
      this.#memory.expect(hasOriginals)
      take.wasInVain = false
      this.#sendSoon(take, 'due')
    }
    if (take?.stage === 'due') this.#carrier = part
  }

  noteStored(stored: StoredList): void {
    this.#memory.noteStored(stored, this.#carrier?.onTaken != null && this.#carrier.service === 'enqueue')
    this.wake()
  }

  nextPart(): Part | null {
    const take = this.#take
    if (take === null || take.stage === 'idle' || take.stage === 'sent') return null
    const { wait } = take.options
    const carrier = this.#carrier
    const mayAttach = take.stage === 'due' && carrier?.isOpen === true && this.#mayAttach(take)
    if (!mayAttach) this.#carrier = null
    stopWaiting(take)
    take.stage = 'sent'
    if (take.again !== null) return this.#partOf(take, { ...take.again.data, wait_ms: 0 }, take.again.id)
    if (wait !== undefined) {
      take.max = Math.max(take.max, wait.credit())
      this.#isDrained = true
    }
    if (!mayAttach) return this.#ask(take)
    const { made } = this.#queue
    const turn = ++this.#term.takeSeq
    carrier.take = { holder: this.#worker, made, known: this.known, turn, max: take.max, lineup: this.#deliveryOrder }
    carrier.onTaken = (taken) => this.#noteLineTake(take, taken)
    return null
  }

  #mayAttach({ polls, ahead }: Take): boolean {
    const { link, level, disk } = this.#term
    const isPossible = link.isDirect && level >= LEVELS.lineTakes && !disk.isFull
    return isPossible && !polls && ahead === 0 && !this.#queue.ordersByDue && this.#memory.isPrompt
  }

  #sendSoon(take: Take, stage: 'due' | 'owed'): void {
    take.stage = stage
    this.#term.turns.request(this)
  }

  #wait(take: Take): void {
    const { queue, made } = this.#queue
    take.stage = 'idle'
    take.isWatched = true
    if (take.options.wait!.isOver) return this.#endWait(take)
    let isCurrent = true
    const cancel = this.#term.link.watchQueue({ queue, made, known: this.known }, (why) => {
      if (isCurrent && take.stage === 'idle') this.#noteWatch(take, why)
    })
    take.endWatch = () => {
      isCurrent = false
      cancel()
    }
  }

  /** The server calls this in the middle of a step. It may come again while the queue is dormant (link.ts). */
  #noteWatch(take: Take, why: WatchEnd): void {
    // If the queue has work that a take does not get, a broker knows how often to try.
    take.polls = why === 'poll' || (why === 'already' && take.wasInVain)
    take.isWatched = !take.polls
    take.wasInVain = true
    const { dormancy } = this.#term
    if (!take.polls || !dormancy.isOn || !this.#isDrained) return this.#sendSoon(take, 'due')
    take.endPoll ??= dormancy.sleep(this.#queue.made, () => take.stage === 'idle' && this.#sendSoon(take, 'due'))
  }

  #endWait(take: Take): void {
    stopWaiting(take)
    if (take.stage !== 'idle' && take.stage !== 'due') return
    take.stage = 'sent'
    queueMicrotask(() => this.#end(take, null, {}))
  }

  #ask(take: Take): Part {
    const term = this.#term
    const { wait, peek, leave, tried } = take.options
    const { queue, made, hasLarge, ordersByDue } = this.#queue
    const data: Data = {
      queue,
      made,
      max: take.max,
      worker: this.#worker,
      term: term.n,
      turn: ++term.takeSeq,
      known: this.known,
    }
    if (peek) data.peek = true
    if (leave !== undefined) data.leave = leave
    if (tried !== undefined) data.tried = tried
    if (take.ahead > 0) data.ahead = take.ahead
    if (this.#deliveryOrder !== undefined) data.lineup = this.#deliveryOrder
    // A tried job need not be the next one, so the servers would leave it out without a refusal.
    if (hasLarge || ordersByDue || tried !== undefined) data.large = true
    if (ordersByDue) data.by_due = true
    const part = this.#partOf(take, data, '')
    part.hasMessages = this.#memory.expectsAll
    if (take.polls && !wait!.isOver && term.dormancy.beginPoll()) {
      const ending = new AbortController()
      data.wait_ms = term.dormancy.isOn ? AWAKE_MS : WAIT_MS
      part.endPoll = ending.signal
      take.endPoll = () => ending.abort()
    }
    return part
  }

  #partOf(take: Take, data: Data, id: string): Part {
    const part = new Part('queue.take', data, 0, (error, reply) => this.#noteAnswer(take, part, error, reply))
    part.id = id
    part.isChecked = true
    return part
  }

  #noteAnswer(take: Take, part: Part, error: Error | null, reply: Data): void {
    take.endPoll = null
    if (part.endPoll !== undefined) this.#term.dormancy.endPoll()
    // A wait in a broker that is ended may time out, although it has leased jobs.
    const isInDoubt = take.again === null && error instanceof CallError && error.retriable
    if (error !== null && !isInDoubt) return this.#end(take, error, {})
    take.again = isInDoubt || !this.#memory.complete(reply.jobs as NativeJob[]) ? part : null
    if (take.again !== null) return this.#sendSoon(take, 'owed')
    if (reply.lease !== null || reply.full === true) this.wake()
    if (reply.lease !== null) return this.#end(take, null, reply)
    // The job has become the next one only at the take's position, which is too late for a refusal.
    if (reply.full === true && part.data.large !== true && !take.options.wait?.isOver) {
      this.#queue.hasLarge = true
      this.#sendSoon(take, 'owed')
    } else if (take.isWatched) this.#wait(take)
    else this.#end(take, null, reply)
  }

  /** D54: a lease that does not become `known` ends with the next take, which then gets its jobs with their lines. */
  #noteLineTake(take: Take, taken: Data | undefined): void {
    this.#carrier = null
    if (this.#memory.completeFromMemory(taken?.jobs as NativeJob[] | undefined)) this.#end(take, null, taken!)
    else this.#sendSoon(take, 'owed')
  }

  #end(take: Take, error: Error | null, reply: Data): void {
    const lease = (reply.lease as number | null | undefined) ?? 0
    const jobs = lease === 0 ? [] : asChosen(reply.jobs as NativeJob[], reply)
    if (this.#queue.ordersByDue) jobs.sort((a, b) => (a.due ?? 0) - (b.due ?? 0))
    this.known = lease || this.known
    this.#term.ages.notePosition(this.known)
    this.#take = null
    this.#carrier = null
    if (take.options.wait !== undefined) take.options.wait.onOver = null
    const backlog = reply.backlog as Taken['backlog']
    take.then(error, { jobs, max: take.max, lease, leaseMs: reply.lease_ms as number, backlog })
  }
}

function stopWaiting(take: Take): void {
  take.endWatch?.()
  take.endPoll?.()
  take.endWatch = null
  take.endPoll = null
}

/**
 * A lease lists its jobs by number, although it has chosen them by priority or by the queue's delivery order (`lineup`
 * in the request). This restores that order, and adds the counts of earlier deliveries that come with it.
 */
function asChosen(jobs: NativeJob[], { order, returns }: DeliveryOrderReply): NativeJob[] {
  if (returns === undefined)
    return jobs.length === 1 ? jobs : jobs.sort((a, b) => (b.priority ?? 0) - (a.priority ?? 0))
  for (const job of jobs) job.failures = 0
  if (returns.length === 0 && order === undefined) return jobs
  const byNumber = new Map(jobs.map((job) => [job.n, job]))
  for (const [n, failures, refunded] of returns) {
    const job = byNumber.get(n)
    if (job !== undefined) Object.assign(job, { failures, attempt: job.attempt + refunded })
  }
  return order?.flatMap((n) => byNumber.get(n) ?? []) ?? jobs
}
