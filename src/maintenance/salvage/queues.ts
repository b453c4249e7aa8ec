/**
 * Applies the events of queues after a loss (N3, N4). A stored take names no jobs, so once one line is missing, a take
 * may get other jobs than it did. Takes are therefore left out, and each event that names jobs is given the lease that
 * it needs. A job is *absent* if its message is known to have existed, and has no line in the new folder.
 */

import type { ParsedLine } from '../../core/records/lines.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { jobsIn } from '../../protocol/logs.ts'
import { type Gap, isInGap } from '../../protocol/losses.ts'
import type { Application } from '../../protocol/service.ts'
import { isClosed } from '../../services/closed.ts'
import { isDeclaredChannel, noteDeclared } from '../../services/declared.ts'
import type { State } from '../../services/index.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { isMarkedDropped, waitsForLoad } from '../../services/queues/backlog.ts'
import { hasLostWait, isDamaged } from '../../services/queues/damage.ts'
import { admit, setLoaded } from '../../services/queues/feed.ts'
import { noteNumbering, resume } from '../../services/queues/job-hooks.ts'
import { addJob, addLease, jobsLeasedBy, letWait, releaseJob, unpack } from '../../services/queues/jobs.ts'
import { NO_TERM } from '../../services/queues/listeners/state.ts'
import { JOB_LINES, QUEUES_LOG } from '../../services/queues/logs.ts'
import { applyDelete } from '../../services/queues/manage.ts'
import { isUrgent, messageOfLine } from '../../services/queues/message.ts'
import { applyWentOn } from '../../services/queues/request-hooks.ts'
import { move, transition } from '../../services/queues/transitions.ts'
import { DEAD, DETACHED, LEASED, type Queue } from '../../services/queues/types.ts'
import type { Line } from '../../store/compaction/file-access.ts'
import type { Output } from './output.ts'
import { Ranges } from './ranges.ts'

/** What is known of a message. */
type Head = Pick<Line, 'n' | 'time' | 'fields'> & { bytes: number }

/** `lost` has the open jobs that lack their line, a piece of their payload, or the line of a wait. */
export type QueueReport = { queue: string; isMadeAgain: boolean; lost: number[]; mayRunAgain: Ranges }

/** The events that only a workflow has. */
const WORKFLOW_OPS: readonly unknown[] = ['run', 'again', 'cancel', 'interrupt', 'rewind']

/** A search in the files brings this many messages beyond the one that it is for. */
const LOADED_AHEAD = 1000

/** A whole file may be absent, and each of its jobs is looked up, so this is a binary search. */
function between(sorted: readonly Head[], after: number, upTo: number): Head[] {
  const countUpTo = (n: number): number => {
    let [low, high] = [0, sorted.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (sorted[middle]!.n <= n) low = middle + 1
      else high = middle
    }
    return low
  }
  return sorted.slice(countUpTo(after), countUpTo(upTo))
}

export class QueueRepair {
  /** The open jobs up to this position may have ended in a lost line. */
  doubtsUpTo = 0
  readonly #app: Application
  readonly #state: State
  readonly #output: Output
  readonly #gaps: readonly Gap[]
  /** The absent messages by channel, in order. */
  readonly #absent = new Map<string, Head[]>()
  /** The channel of each queue that the manifest knows. */
  readonly #channels: Map<string, string>
  /** The channels that were made with a queue which is missing. */
  readonly #orphans = new Set<string>()
  readonly #deleted = new Set<string>()
  readonly #madeAgain = new WeakSet<Queue>()
  /** The same as `doubtsUpTo` for one queue: where it was made again, or where the end of a lease was left out. */
  readonly #doubts = new WeakMap<Queue, number>()
  /**
   * By parent, the field `went_on` of its last `add`. That needs a lease, which only the step's message vouches for.
   */
  readonly #wentOn = new Map<unknown, Data>()

  /** @param gaps the lost lines so far; the caller adds to them */
  constructor(app: Application, state: State, output: Output, channels: Map<string, string>, gaps: readonly Gap[]) {
    this.#app = app
    this.#state = state
    this.#output = output
    this.#channels = channels
    this.#gaps = gaps
  }

  noteAbsent(head: Head): void {
    const channel = String(head.fields.channel)
    if (!this.#absent.has(channel)) this.#absent.set(channel, [])
    this.#absent.get(channel)!.push(head)
  }

  /** Call this for every deletion, also before the first loss. */
  noteDeletion(queue: unknown): void {
    this.#deleted.add(String(queue))
  }

  /** Call this after a line of `channels.jsonl` was applied. */
  noteChannel({ channel, with: cause }: Data): void {
    if (cause !== undefined && !this.#state.queues.channels.has(String(channel))) this.#orphans.add(String(channel))
  }

  /** Brings back a channel whose line is lost, unless it is being erased. */
  keepChannel(channel: unknown): void {
    const { channels, storage } = this.#state
    if (typeof channel === 'string' && !channels.has(channel) && !isClosed(storage, QUEUES_LOG, { channel }))
      channels.add(channel)
  }

  /** The message was accepted once, so no limit, name or parent may refuse it now. */
  applyMessage(head: Head): void {
    const apply = (fields: Data) => this.#app.watch!.apply({ ...head, rank: 1, fields }, this.#state)
    // Without its term, a listener's message is not leased at once.
    const { term, limited: _, ...fields } = head.fields
    this.keepChannel(fields.channel)
    if (term !== undefined) noteDeclared(this.#state, fields.channel)
    // Only a channel with a queue takes lists of jobs, and the messages of a listener.
    this.noteChannel({ channel: fields.channel, with: term ?? fields.index })
    // A step without its link keeps its name if it can, because its parent adopts it by that.
    const { parent: __, ...unlinked } = fields
    if (apply(fields) !== null && apply(unlinked) !== null) apply({ ...unlinked, dedupe: undefined })
  }

  /** Call this before a step's message is applied. Without a link to it, its parent would add the step again. */
  prepareLink(line: ParsedLine): void {
    const { channel, parent, parent_queue: name, parent_lease: lease } = line.body
    if (typeof name !== 'string' || typeof parent !== 'number' || typeof lease !== 'number') return
    const { byName, channels } = this.#state.queues
    const before = { ...line, n: line.n - 1, body: {} }
    if (!channels.has(String(channel))) this.#makeAgain(before, String(channel))
    const queue = byName.get(name) ?? this.#makeAgain(before, name, parent)
    if (queue === undefined || !this.#load(queue, parent, line)) return
    this.#lease(queue, parent, lease, line.time)
    // The step may undo something because of a failure, which no retry may then repeat.
    const body = { went_on: { ...this.#wentOn.get(parent), made: queue.since } }
    if (this.#wentOn.delete(parent)) applyWentOn({ n: line.n, rank: 1, now: line.time, body }, this.#state)
  }

  /** @returns false if the event has had no effect */
  applyEvent(line: ParsedLine): boolean {
    // Without `max`, a `finish` takes no jobs.
    const { made: _, dead_since: __, max: ___, ...body } = line.body
    const { op, queue: name, channel } = body
    if (op === 'set') return this.#applySet(line)
    if (typeof name !== 'string') {
      if (op === 'add') this.keepChannel(channel)
      if (isMap(body.went_on)) this.#wentOn.set(body.went_on.parent, body.went_on)
      return this.#apply(line, body)
    }
    const numbers = jobsIn(JOB_LINES, body) as number[]
    const queue = this.#state.queues.byName.get(name) ?? this.#makeAgain(line, name, numbers[0])
    if (queue === undefined) return false
    if (op === 'convert') return this.#convert(queue, line)
    this.#noteKind(queue, line)
    if (op === 'expire') this.#doubts.set(queue, line.n)
    if (op === 'take') {
      if (queue.isWorkflow) noteNumbering(queue, line.n, body, this.#state.level)
      if (body.ends !== undefined) this.#doubts.set(queue, line.n)
      return true
    }
    // The conditions of a deletion held once.
    if (op === 'delete') return this.#apply(line, { op, queue: name, now: body.now })
    if (op === 'cancel' || op === 'rewind') for (const n of numbers) this.#load(queue, n, line)
    if ((op === 'drop' && body.lease === undefined) || op === 'retry') {
      const jobs = numbers.filter((n) => queue.jobs.has(n) || (n > queue.loaded && !isMarkedDropped(queue, n)))
      return this.#apply(line, { ...body, jobs, backlog: jobs })
    }
    if (op !== 'finish' && body.lease === undefined) return this.#apply(line, body)
    const lease = (body.lease ?? line.n) as number
    const open = new Set(numbers.filter((n) => this.#load(queue, n, line)))
    for (const n of open) this.#lease(queue, n, lease, line.time)
    for (const list of JOB_LINES.lists)
      if (Array.isArray(body[list])) body[list] = body[list].filter((job) => open.has(job?.n ?? job))
    for (const { n, attempt } of (body.failed ?? []) as { n: number; attempt: number }[])
      queue.jobs.get(n)!.attempt = attempt || 1
    return this.#apply(line, { ...body, lease, held: undefined })
  }

  /** Makes the queues again that no later event has named, and ends all leases. */
  complete(lastLine: ParsedLine): void {
    const last = { ...lastLine, body: {} }
    const state = this.#state
    const { queues } = state
    const routes = this.#routes()
    for (const [name, channel] of [...routes, ...this.#channels])
      if (!queues.byName.has(name) && !this.#deleted.has(name) && (routes.has(name) || state.channels.has(channel)))
        this.#makeAgain(last, name)
    for (const channel of this.#orphans)
      if (state.channels.has(channel) && !queues.byName.has(channel)) this.#makeAgain(last, channel)
    for (const queue of queues.byName.values()) {
      this.keepChannel(queue.channel.name)
      if (routes.has(queue.name)) noteDeclared(state, queue.channel.name)
      for (const job of [...queue.leases.values()].flatMap(jobsLeasedBy)) {
        releaseJob(queues, queue, job, last.time)
        job.lease = 0
      }
      queue.lastTake = undefined
    }
    state.term = NO_TERM
  }

  /**
   * Brings the jobs without a line into memory, and counts the backlogs anew.
   * @param incomplete the messages whose large payloads lack a piece
   */
  settle(last: ParsedLine, incomplete: ReadonlySet<number>): QueueReport[] {
    const { queues } = this.#state
    const reports = new Map<Queue, QueueReport>()
    const doubts = (queue: Queue): number => Math.max(this.doubtsUpTo, this.#doubts.get(queue) ?? 0)
    for (const queue of queues.byName.values()) {
      const { name, tail } = queue.channel
      const inTail = tail.filter((message) => this.#isLost(message.n) && !isUrgent(message))
      const absent = this.#absent.get(name)?.filter(({ n, fields }) => waitsForLoad(queue, { ...fields, n })) ?? []
      for (const { n, time } of [...inTail, ...absent])
        if (n > queue.loaded && !queue.jobs.has(n) && !isMarkedDropped(queue, n)) this.#addAbsent(queue, n, time)
      const isMadeAgain = this.#madeAgain.has(queue)
      const report: QueueReport = { queue: queue.name, isMadeAgain, lost: [], mayRunAgain: new Ranges() }
      for (const job of queue.jobs.values())
        if (isDamaged(job)) continue
        else if (this.#isLost(job.n) || incomplete.has(job.n) || hasLostWait(this.#gaps, queue, job.n))
          report.lost.push(job.n)
        else if (job.n <= doubts(queue) && job.state !== DEAD) report.mayRunAgain.add(job.n)
      reports.set(queue, report)
      queue.unloaded = 0
    }
    const loaded = [...reports.keys()].reduce((least, queue) => Math.min(least, queue.loaded), last.n)
    for (const { n, fields } of this.#output.linesAfter(PUBLICATIONS, loaded))
      for (const queue of queues.channels.get(fields.channel as string)?.queues ?? []) {
        if (n <= queue.loaded || !waitsForLoad(queue, { ...fields, n })) continue
        if (n > queue.since) queue.unloaded++
        if (isMarkedDropped(queue, n)) continue
        if (incomplete.has(n)) reports.get(queue)!.lost.push(n)
        else if (n <= doubts(queue)) reports.get(queue)!.mayRunAgain.add(n)
      }
    // The messages in memory may be absent ones, so the queues load their backlogs from the files.
    for (const channel of queues.channels.values()) Object.assign(channel, { tail: [], skip: 0, tailAfter: last.n })
    for (const queue of reports.keys())
      if (queue.unloaded === 0 && queue.loaded >= queue.since) setLoaded(queue, last.n)
    return [...reports.values()]
  }

  /** Whether the line of a message at this position would be lost. */
  #isLost(n: number): boolean {
    return isInGap(this.#gaps, PUBLICATIONS, n)
  }

  #apply(line: ParsedLine, body: Data): boolean {
    return this.#app.folds.get(QUEUES_LOG)!.apply!({ ...line, body }, this.#state) == null
  }

  #applySet(line: ParsedLine): boolean {
    const { queues } = this.#state
    // The line has had its effect once, whichever deletions are lost.
    const body: Data = { ...line.body, deleted_at: line.n }
    const name = String(body.queue)
    const old = queues.byName.get(name)
    // No queue changes its channel, so its deletion is lost.
    if (old !== undefined && body.channel !== undefined && body.channel !== old.channel.name) applyDelete(old, queues)
    else if (old !== undefined) this.#noteKind(old, line)
    const isNew = !queues.byName.has(name)
    // A lost line may have made the channel of `dead_to`, or allowed the policy.
    this.keepChannel(body.dead_to || undefined)
    const { keep_ms: _, keep_bytes: __, deletable: ___, ...withoutPolicy } = body
    if (!this.#apply(line, body) && !this.#apply(line, withoutPolicy)) return false
    const queue = queues.byName.get(name)!
    this.#deleted.delete(name)
    // This line has only repeated the lost one, so the queue began earlier than it says.
    if (isNew && this.#orphans.delete(queue.channel.name)) this.#rewind(queue)
    return true
  }

  /**
   * The lost line that has made or converted a queue has said that it has workflows. Some later events show that too.
   */
  #noteKind(queue: Queue, line: ParsedLine): void {
    const { op, workflow, dedupe } = line.body
    const isOfWorkflow = workflow === true || WORKFLOW_OPS.includes(op) || dedupe !== undefined
    if (!isOfWorkflow || queue.isWorkflow) return
    if (this.#madeAgain.has(queue)) queue.isWorkflow = true
    else this.#convert(queue, line)
  }

  /** No lease was running at a conversion, so those that are left have ended in takes or lost lines. */
  #convert(queue: Queue, line: ParsedLine): boolean {
    if (this.#state.level < LEVELS.conversions) return false
    for (const job of [...queue.leases.values()].flatMap(jobsLeasedBy))
      releaseJob(this.#state.queues, queue, job, line.time)
    const { expired_steps } = line.body
    return this.#apply(line, { op: 'convert', queue: queue.name, now: line.time, expired_steps })
  }

  /** @param job one of its jobs, whose line shows the channel */
  #makeAgain(line: ParsedLine, name: string, job?: number): Queue | undefined {
    const routes = this.#routes()
    const message = job === undefined ? undefined : this.#output.linesAfter(PUBLICATIONS, job - 1).next().value
    const channel =
      routes.get(name) ?? (message?.n === job ? message?.fields.channel : undefined) ?? this.#channels.get(name)
    // Only a line that names a job shows the channel of a queue with another name.
    if (channel === undefined && !this.#state.channels.has(name)) return undefined
    const isOfListener = routes.has(name) || line.body.term !== undefined || isDeclaredChannel(this.#state, name)
    const settings = isOfListener ? { attempts: 0, backoff_ms: 0 } : {}
    this.keepChannel(channel)
    if (!this.#apply(line, { op: 'set', queue: name, now: line.time, channel, from: 0, anew: true, ...settings }))
      return undefined
    const queue = this.#state.queues.byName.get(name)!
    if (isOfListener) noteDeclared(this.#state, queue.channel.name)
    this.#orphans.delete(queue.channel.name)
    this.#rewind(queue)
    return queue
  }

  #rewind(queue: Queue): void {
    queue.loaded = 0
    this.#madeAgain.add(queue)
    this.#doubts.set(queue, queue.since)
  }

  /** The channel of each queue that the AMQP listener has saved. */
  #routes(): Map<string, string> {
    const routes = [...this.#state.routes.values()].map(({ json }) => JSON.parse(json) as Data | null)
    const saved = routes.map((route) => (route?.kind === 'vhost' ? route.route : route) as Data | null)
    return new Map(saved.flatMap((route) => (route?.kind === 'queue' ? [[`${route.queue}`, `${route.channel}`]] : [])))
  }

  /** Brings a job into memory, with those before it. @returns whether it is open */
  #load(queue: Queue, n: number, { time }: ParsedLine): boolean {
    if (queue.jobs.has(n)) return true
    const after = queue.loaded
    const heads: Head[] = []
    let ahead = 0
    if (n > after)
      for (const line of this.#output.linesAfter(PUBLICATIONS, after)) {
        if (line.fields.channel === queue.channel.name) heads.push({ ...line, bytes: line.end - line.start })
        if (line.n >= n && ++ahead > LOADED_AHEAD) break
      }
    const upTo = n > after ? Math.max(n, heads.at(-1)?.n ?? 0) : after
    const absent = between(this.#absent.get(queue.channel.name) ?? [], after, upTo)
    for (const head of [...heads, ...absent].sort((a, b) => a.n - b.n))
      admit(
        this.#state.queues,
        queue,
        messageOfLine(head.n, head.bytes, head.time, head.fields, this.#state.level),
        time,
      )
    setLoaded(queue, upTo)
    if (!queue.jobs.has(n) && this.#isLost(n)) this.#addAbsent(queue, n, time)
    return queue.jobs.has(n)
  }

  #addAbsent(queue: Queue, n: number, time: number): void {
    letWait(queue, addJob(this.#state.queues, queue, { n, bytes: 1, time, key: 0, due: 0 }), 0, time)
  }

  #lease(queue: Queue, n: number, lease: number, now: number): void {
    const job = unpack(this.#state.queues, queue, n, now)
    if (job.state === LEASED && job.lease === lease) return
    if (job.state !== LEASED) job.attempt++
    transition(queue, job, DETACHED)
    if (!queue.leases.has(lease)) addLease(queue, lease, now + queue.settings.lease_ms, '')
    job.lease = lease
    move(queue, job, LEASED)
    resume(this.#state.queues, queue, job, now)
  }
}
