/** Judges each line of the log: a message leaves a queue only for a reason that AMQP gives, and that is true. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Line } from '../cluster/log.ts'
import { ExhaustedJobs } from './exhausted.ts'
import type { Ledger } from './ledger.ts'
import { LetterOrder } from './letters.ts'
import { bodyOf, Pieces } from './pieces.ts'
import { type Copy, fail, idIn, inOrder, mayBeDead, NEVER, type QueueRecord, REASONS, ROUNDING_MS } from './records.ts'

/** A challenge that is repeated after this time gets the term (docs/reference/services.md). */
const CHALLENGE_MS = 2000

export class LineJudge {
  readonly #ledger: Ledger
  readonly #channels = new Set<string>()
  /** The channels to which a user has published a text. */
  readonly #chats = new Set<string>()
  readonly #pieces = new Pieces()
  readonly #letters: LetterOrder
  readonly #exhausted: ExhaustedJobs
  #active = { name: '', challengedAt: 0 }

  constructor(ledger: Ledger) {
    this.#ledger = ledger
    this.#letters = new LetterOrder(ledger)
    this.#exhausted = new ExhaustedJobs(ledger)
  }

  take(line: Line): void {
    if (line.log === 'publications') this.#enter(line)
    else if (line.log === 'channels') this.#channels.add(line.channel as string)
    else if (line.log === 'routes') this.#followListeners(line)
    else if (line.op === 'piece') this.#pieces.add(line)
    else if (line.op === 'erase') this.#erase(line)
    else if (line.op === 'take') this.#letters.noteTake(line)
    const name = String(line.queue).replace(/^amqp\.(.*)~.*/, '$1')
    const queue = line.log === 'queues' ? this.#ledger.queues.get(name) : undefined
    if (queue !== undefined) this.#change(queue, line)
  }

  #change(queue: QueueRecord, line: Line): void {
    const isOfListener = line.term !== undefined
    if (line.op === 'set') {
      if (queue.channel === null) queue.usedAt = performance.now()
      queue.channel ??= (line.channel ?? line.queue) as string
      return
    }
    if (isOfListener && queue.channel !== queue.routedChannel)
      fail('lost', `the listener's ${line.op} reaches a native queue that has only the name of ${queue.plan.name}`)
    this.#exhausted.take(queue, line)
    if (line.op === 'take') this.#lease(queue, line, isOfListener)
    else if (line.op === 'finish') {
      this.#finish(queue, line)
      if (line.max !== undefined) this.#takeInLine(queue, line)
    } else if (line.op === 'purge') this.#purge(queue, line)
    else if (line.op === 'delete') {
      if (isOfListener) this.#checkDeletion(queue)
      this.#ledger.deleted(queue)
    }
  }

  #enter(line: Line): void {
    const { n, channel, payload, large, priority = 0 } = line
    if (line.term !== undefined && line.term !== this.#ledger.term.n) fail('wrong', `message ${n} is of an old term`)
    if (payload === undefined && large === undefined) {
      if (!this.#channels.has(channel as string)) fail('lost', `message ${n} was accepted for a channel that is erased`)
      return void this.#chats.add(channel as string)
    }
    const body = large === undefined ? bodyOf(payload) : this.#pieces.join(line)
    const id = idIn(body.toString('latin1'))
    if (large !== undefined) this.#ledger.count('message stored in pieces')
    const isWaitingLetter = String(channel).includes('amq.rabbitmq.waiting')
    if (isWaitingLetter) this.#ledger.count('letter waits for its target')
    for (const queue of this.#ledger.queues.values()) {
      const message = queue.copies.get(id)?.message
      if (message !== undefined && isWaitingLetter) message.hasWaited = true
      if (message?.delay !== undefined && line.due !== undefined) {
        message.delay.isWaiting = true
        this.#letters.noteDelayed(message, line)
      }
      if (queue.channel !== channel) continue
      const copy = this.#ledger.explain(queue, id)
      if (copy.n > 0) fail('doubled', `${copy} is stored again as job ${n}`)
      queue.jobs.set(n, Object.assign(copy, { n, priority, isOwed: true, storedAt: performance.now() }))
      this.#letters.check(copy)
      if (line.leased !== undefined) this.#takeInLine(queue, line)
      const [{ publisher }, number] = [copy.message, Number(id.slice(1))]
      if (publisher !== undefined && !body.equals(copy.message.body))
        fail('wrong', `${copy} is stored with other bytes`)
      if (publisher === undefined || copy.parent !== null || copy.message.delay !== undefined) continue
      if (number < (queue.lastOf.get(publisher) ?? 0)) fail('wrong', `${copy} was overtaken on its channel`)
      queue.lastOf.set(publisher, number)
    }
  }

  /** Q122: a line takes jobs like a take behind it, so its jobs overtake no other. */
  #takeInLine(queue: QueueRecord, line: Line): void {
    const { n, op, max, made, leased = [] } = line
    this.#ledger.count(op === 'finish' ? 'ack takes jobs' : 'message takes jobs')
    if (leased.length > (max as number)) fail('wrong', `line ${n} takes ${leased.length} jobs, and its max is ${max}`)
    if (made === undefined) fail('wrong', `line ${n} takes jobs from no certain queue`)
    this.#lease(queue, line, true)
  }

  #lease(queue: QueueRecord, { n, max, known, leased = [], stillLeased }: Line, isOfListener: boolean): void {
    if (leased.length > (max as number)) this.#ledger.count(`${isOfListener ? 'listener' : 'worker'} takes ahead`)
    if (!isOfListener) queue.usedAt = performance.now()
    for (const copy of queue.jobs.values()) {
      if (copy.lease === null || stillLeased!.has(copy.lease.n)) continue
      if (copy.lease.isPurged && copy.lease.n > Number(known)) this.#ledger.close(copy)
      copy.lease = null
    }
    // The servers count an erased message that is only in their files until they come to load it.
    let ready = queue.plan.maxLength === undefined ? 0 : queue.ready.length + queue.erased
    for (const copy of leased.flatMap((job) => queue.jobs.get(job) ?? []).sort(inOrder)) {
      copy.lease = { n, isOfListener }
      copy.takenAt = Math.min(copy.takenAt, performance.now())
      copy.wasExcess = !queue.rejectsOverflow && ready-- > (queue.plan.maxLength ?? NEVER)
      if (queue.asked.has('delivery') || !isOfListener) copy.attempts++
    }
  }

  #finish(queue: QueueRecord, line: Line): void {
    const { done = [], failed = [], released = [] } = line as { done?: Data[]; failed?: Data[]; released?: number[] }
    for (const { n, attempt = 1 } of [...done, ...failed]) {
      const actual = line.attemptsOfJobs?.get(n as number) ?? attempt
      if (attempt !== actual) fail('wrong', `line ${line.n} ends attempt ${actual} of job ${n}, and states ${attempt}`)
    }
    for (const n of [...released, ...failed.map(({ n }) => n as number)]) {
      const copy = queue.jobs.get(n)
      if (copy?.lease?.isPurged && released.includes(n)) this.#ledger.close(copy)
      if (copy === undefined) continue
      copy.lease = null
      const isCounted = !released.includes(n) && !(line.uncounted as number[] | undefined)?.includes(n)
      if (isCounted) copy.countedReturns++
    }
    for (const { n, result } of done) {
      const copy = queue.jobs.get(n as number) ?? fail('doubled', `job ${n} leaves ${queue.plan.name} twice`)
      if (result === undefined || line.term === undefined) this.#checkAck(copy)
      else if (result === 'purged') this.#checkPurgedLetter(copy)
      else {
        if (!REASONS[result as string]?.(copy, performance.now()))
          fail('lost', `${copy} is dropped as ${result}, which is false`)
        this.#ledger.count(`message dropped: ${result}`)
        queue.drops++
        copy.hasDied = true
        this.#ledger.forward(copy)
      }
      this.#ledger.close(copy)
    }
  }

  #checkAck(copy: Copy): void {
    const { verdicts, queue, successors } = copy
    if (!verdicts.has('ack') && !queue.asked.has('no ack')) fail('lost', `${copy} is done without an ack`)
    if (successors.length > 0 && successors.every(({ n }) => n === 0))
      fail('lost', `${copy} is acked, and ${successors.at(-1)}, which was published before the ack, is not stored`)
  }

  /** A dead letter that waits in its queue goes with a purge. */
  #checkPurgedLetter(copy: Copy): void {
    if (!copy.queue.asked.has('purge') || !mayBeDead(copy, performance.now()))
      fail('lost', `${copy} is purged as a dead letter, which is false`)
  }

  #purge(queue: QueueRecord, { term, stillLeased }: Line): void {
    if (!queue.asked.has('purge')) fail('lost', `nobody has asked to purge ${queue.plan.name}`)
    this.#ledger.count('queue purged')
    for (const copy of term === undefined ? queue.jobs.values() : []) {
      if (!stillLeased!.has(copy.lease?.n ?? 0)) copy.lease = null
      else if (copy.lease!.isOfListener) copy.lease!.isPurged = true
    }
    for (const copy of queue.ready) this.#ledger.close(copy)
  }

  #checkDeletion(queue: QueueRecord): void {
    const { plan, asked, usedAt, ready } = queue
    if (asked.has('delete') || (asked.has('delete if empty') && ready.length === 0))
      return this.#ledger.count('queue deleted by a client')
    if ([...queue.consumers].some(({ receiver }) => receiver.isOpen && receiver.term === this.#ledger.term.n))
      fail('lost', `${plan.name} is deleted while it has a consumer`)
    if (plan.autoDelete && asked.has('delivery')) return this.#ledger.count('queue deleted with its last consumer')
    const end = usedAt + (plan.expires ?? NEVER)
    if (performance.now() + ROUNDING_MS < end) fail('lost', `${plan.name} is deleted, and was in use at ${usedAt}`)
    if (plan.deadTo?.length && ready[0] !== undefined && ready[0].since + ready[0].ttl < end)
      fail('lost', `${ready[0]} is deleted with its queue, and was due before it`)
    const spent = plan.deadTo?.length ? ready.find(({ isSpent }) => isSpent) : undefined
    if (spent !== undefined) fail('lost', `${spent} is deleted with its queue after its last delivery`)
    this.#ledger.count('queue expired')
  }

  #erase({ message, channel, term }: Line): void {
    if (term !== undefined && this.#chats.has(channel as string))
      fail('lost', `the listener erases ${channel}, to which a native program has published`)
    this.#channels.delete(channel as string)
    this.#ledger.count(channel === undefined ? 'message erased' : 'channel erased')
    for (const queue of this.#ledger.queues.values()) {
      const copy = queue.jobs.get(message as number)
      if (copy === undefined) continue
      queue.erased++
      this.#ledger.close(copy)
    }
  }

  #followListeners({ n, op, name, now, routes = [] }: Line): void {
    const [ledger, active] = [this.#ledger, this.#active]
    for (const { value } of routes as { value?: Data }[]) {
      const [route, prefix] = value?.kind === 'vhost' ? [value.route as Data, `${value.vhost}/`] : [value, '']
      const queue = route?.kind === 'queue' ? ledger.queues.get(prefix + route.name) : undefined
      if (queue !== undefined) queue.routedChannel = route!.channel as string
    }
    if (op === 'renew') active.challengedAt = 0
    if (op !== 'hold' && op !== 'release') return
    active.challengedAt ||= now as number
    const isUnanswered = Math.abs((now as number) - active.challengedAt) >= CHALLENGE_MS
    if (op === 'hold' && ledger.term.n !== 0 && name !== active.name && !isUnanswered) return
    this.#active = { name: name as string, challengedAt: 0 }
    ledger.term = { n: op === 'hold' ? n : 0, since: performance.now() }
    if (op === 'hold') ledger.count('term begun')
    for (const { jobs } of ledger.queues.values())
      for (const copy of jobs.values()) if (copy.lease?.isOfListener) copy.lease = null
  }
}
