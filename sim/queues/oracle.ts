/** Follows the ordered lines, and checks each against the ledgers, and against what its sender has asked for. */

import { isDeepStrictEqual } from 'node:util'
import { DUPLICATE, type ParsedLine, REFUSALS } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { PIECES_LOG } from '../../src/protocol/large.ts'
import { LEVELS } from '../../src/protocol/levels.ts'
import { hasErased } from '../../src/services/queues/erased.ts'
import { jobsLeasedBy } from '../../src/services/queues/jobs.ts'
import { ROUTES_LOG } from '../../src/services/queues/listeners/logs.ts'
import { encodeQueues } from '../../src/services/queues/snapshot.ts'
import { DEAD, LEASED, type Queue, type Queues } from '../../src/services/queues/types.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import type { Call } from './callers.ts'
import { type Handed, type Judge, Ledger } from './ledger.ts'
import { NameLedger } from './names.ts'
import { SCHEDULED } from './plan.ts'
import { ScheduleLedger } from './schedules.ts'
import { TermLedger } from './terms.ts'
import { createWitness, type Witness } from './witness.ts'

/** The state's names and bytes are checked at every so many positions. */
const STATE_EVERY = 13

function handedBy({ leases }: Queue, position: number): Handed[] {
  const lease = leases.get(position)
  return lease === undefined ? [] : jobsLeasedBy(lease).map(({ n, attempt }) => ({ n, attempt }))
}

export class Oracle {
  position = 0
  readonly ledgers = new Map<string, Ledger>()
  /** The jobs of each lease. */
  readonly leases = new Map<number, Handed[]>()
  /** The publications that had an effect. */
  readonly messages: ParsedLine[] = []
  /** For each `finish` or `enqueue` of many jobs that had an effect, the follow-ups that have not come yet. */
  readonly owed = new Map<string, Data[]>()
  readonly #schedules: ScheduleLedger[]
  readonly terms: TermLedger
  readonly #leastQuorum: number
  readonly #names: NameLedger
  /** The large publications, whose lines are follow-ups. uploads.ts checks those. */
  readonly #claims = new Set<unknown>()
  readonly #witness: Witness
  readonly #judge: Judge
  readonly #lines: ReadonlyMap<number, ParsedLine>
  readonly #calls: ReadonlyMap<string, Call>
  readonly #fromStart = new WeakSet<Ledger>()
  /** Whether a compaction before a position has let a message expire, as far as that is agreed. */
  readonly hasExpired: (n: number, position: number) => boolean
  readonly hasLostStory: (job: number, how: 'erased' | 'expired') => boolean

  constructor(cluster: Cluster, calls: ReadonlyMap<string, Call>) {
    const { world, check } = cluster
    this.hasExpired = (n, position) => cluster.cuts?.hasExpired(n, position) ?? false
    this.hasLostStory = (job, how) => cluster.cuts?.hasLostStory(job, how) ?? false
    this.#witness = createWitness(world.weather.queues!, check)
    this.#judge = {
      fail: (what) => check.fail(`${what} (at ${this.position})`),
      count: (kind) => countFault(world, kind),
    }
    this.#names = new NameLedger({
      judge: this.#judge,
      capacity: this.queues.sizes.dedupe,
      ledgersOf: (channel) => this.#ledgersOf(channel),
      isLasting: () => this.#witness.state.level >= LEVELS.lastingNames,
      hasErased: () => hasErased(this.#witness.state.storage),
      hasExpired: (n) => this.hasExpired(n, this.position),
    })
    const isTaken = (name: unknown): boolean => this.#names.useOf(name) === 'used'
    const facts = { judge: this.#judge, queues: this.ledgers, calls, isTaken }
    this.#schedules = SCHEDULED.map((channel) => new ScheduleLedger(channel, facts))
    this.terms = new TermLedger(this.#judge)
    // Servers may be taken away, down to one.
    this.#leastQuorum = world.weather.scaling > 0 ? 1 : 2
    this.#lines = check.lines
    this.#calls = calls
  }

  /** The witness's state. */
  get queues(): Queues {
    return this.#witness.state.queues
  }

  catchUp(): void {
    while (this.#lines.has(this.position + 1)) {
      const line = this.#lines.get(++this.position)!
      const { size } = this.#witness.state.channels
      const { level } = this.#witness.state
      this.#witness.follow(line)
      if (this.#witness.state.level > level) this.#names.noteRise()
      for (let left = this.#witness.state.channels.size; left < size; left++) this.#names.add(null)
      if (line.skipped !== null) this.#skipped(line)
      else if (this.terms.isOld(line.body.term) && line.body.with === undefined)
        this.#judge.fail(`Q19: ${line.id} counts, although its term is over`)
      else if (line.log === ROUTES_LOG) this.#ofListener(line)
      else if (line.log === 'publications') this.#published(line)
      else if (line.log === 'queues') this.#changed(line)
      else if (line.log === PIECES_LOG && line.body.op === 'claim') this.#claims.add(line.id)
      if (line.n % STATE_EVERY === 0) this.#checkState()
    }
  }

  #ofListener(line: ParsedLine): void {
    const effect = this.terms.follow(line)
    this.terms.compare(this.#witness.state)
    for (const ledger of this.ledgers.values()) {
      if (effect === 'end') ledger.endTerm()
      if (effect === 'extend') ledger.renewTerm(line.body.now as number)
      this.#compare(ledger, this.queues.byName.get(ledger.name)!)
    }
  }

  #checkState(): void {
    for (const { name, names } of this.queues.byName.values())
      if (names !== undefined && !this.#names.mayKeepAny(this.ledgers.get(name)!))
        this.#judge.fail(`Q99: queue ${name} keeps the name of a job that is not open`)
    // No queue of the plan loses its time limit.
    for (const { name, settings, leases } of JSON.parse(`${Buffer.from(encodeQueues(this.queues)[0]!)}`).queues)
      if (!settings.timeout_ms && leases.some((fields: unknown[]) => fields.length > 3))
        this.#judge.fail(`Q17: queue ${name} has no time limit, and a lease stores one`)
  }

  #ledgersOf(channel: unknown): Ledger[] {
    return [...this.ledgers.values()].filter((ledger) => ledger.channel === channel)
  }

  #isFull(channel: unknown, more = 1): boolean {
    return this.#ledgersOf(channel).some(({ rules, open }) => rules.limit > 0 && open.size + more > rules.limit)
  }

  #published(line: ParsedLine): void {
    const { fail, count } = this.#judge
    const { channel, dedupe, limited, payload, large } = line.body
    if (limited === true && this.#isFull(channel)) fail(`${line.id} exceeds the limit of a queue`)
    if (this.#names.useOf(dedupe) === 'used') fail(`Q45, Q99: ${line.id} has a dedupe that is in use`)
    if (typeof dedupe === 'string') this.#names.add(line)
    this.messages.push(line)
    for (const schedule of this.#schedules) schedule.published(line)
    for (const ledger of this.#ledgersOf(channel)) ledger.add(line)
    if (line.body.term !== undefined) this.#ofListenerAlone(line)
    this.#checkMemory()
    if (line.body.with === undefined || this.#claims.delete(line.body.with)) return
    count('follow-up')
    const next = this.owed.get(line.body.with as string)?.shift()
    if (next === undefined) fail(`Q4: a follow-up of ${line.body.with} counts, although none is owed`)
    else if (
      large
        ? (large as Data).upload !== (next.large as Data)?.upload
        : !isDeepStrictEqual(payload, { ...(next.payload as Data) })
    )
      fail(`Q4: the follow-ups of ${line.body.with} are not in their order`)
  }

  /** Takes a listener's single message, or the last of a list, which the ledgers have already. */
  #ofListenerAlone(line: ParsedLine): void {
    const { n, id, body } = line
    if (body.with === undefined && this.#isFull(body.channel, 0)) this.#judge.fail(`${id} exceeds the limit of a queue`)
    for (const ledger of this.#ledgersOf(body.channel)) {
      const queue = this.queues.byName.get(ledger.name)!
      const handed = handedBy(queue, n)
      if (handed.length > 0) this.leases.set(n, handed)
      if (body.max === undefined) ledger.handOver(line, handed)
      else ledger.takeInLine(line, handed, this.terms.isOld(body.term))
      this.#compare(ledger, queue)
    }
  }

  /** A refusal must be true. A lease that is lost stays lost, so its refusal is still true when that is ordered. */
  #skipped({ id, time, log, skipped, body }: ParsedLine): void {
    const { fail, count } = this.#judge
    if (log === 'publications' && body.with !== undefined && skipped === 'already_exists') {
      if (body.index !== undefined) count('job of a batch existed')
      const next = this.owed.get(body.with as string)?.shift()
      if (next?.dedupe !== body.dedupe || this.#names.useOf(body.dedupe) === 'free')
        fail(`Q4, Q16: ${id} is left out for no reason`)
      return
    }
    if (body.with !== undefined) return count(skipped === DUPLICATE ? 'follow-up doubled' : 'follow-up orphaned')
    if (body.op === 'fire') return count('fire outrun')
    if (body.op === 'load') return count('load outrun')
    const call = this.#calls.get(id)
    if (call === undefined) return
    const { service, data } = call
    const ledger = this.ledgers.get(data.queue as string)
    const isEarly = log === REFUSALS
    let isTrue = true
    if (skipped === 'lease_lost' && this.terms.isOld(data.term))
      count(isEarly ? 'old term refused at once' : 'old term refused in the order')
    else if (skipped === 'lease_lost' && service === 'queue.finish') {
      count(isEarly ? 'finish refused at once' : 'finish refused in the order')
      // A job that was not the term's at the refusal may have been taken again before that was ordered.
      isTrue =
        (isEarly && data.lease === undefined) ||
        !ledger?.mayFinish(data) ||
        ledger.releasesDead(data, isEarly ? time : 0)
    } else if (skipped === 'lease_lost' && service.startsWith('upload:')) {
      const { queue, job, lease } = [...this.#calls.values()].find((one) => one.data.upload === data.upload)!.data
      isTrue = !this.ledgers.get(queue as string)?.mayFinish({ lease, done: [{ n: job }] })
    } else if (skipped === 'lease_lost' && service !== 'queue.extend') isTrue = false
    else if (skipped === 'lease_lost') isTrue = !ledger?.mayExtend(data.lease, (body.now as number | undefined) ?? 0)
    else if (skipped === 'full') {
      count('job refused as full')
      isTrue = isEarly || this.#isFull(data.channel, body.count as number | undefined)
    } else if (skipped === 'already_exists' && service === 'enqueue') {
      count('job refused by its dedupe')
      isTrue = isEarly ? this.#names.wasEverUsed(data.dedupe) : this.#names.useOf(data.dedupe) !== 'free'
    }
    if (!isTrue) fail(`${id} (${service}) is refused with ${skipped}, which is not true`)
  }

  #changed(line: ParsedLine): void {
    const { id, body } = line
    const { op } = body
    if (op !== 'add' && body.queue === undefined) {
      const owed = this.#schedules.flatMap((schedule) => schedule.follow(line, this.#leastQuorum))
      for (const schedule of this.#schedules) schedule.compare(this.queues.schedules)
      return void this.owed.set(id, owed)
    }
    if (op === 'add') {
      const more = body.count as number
      if (more > 0 && this.#isFull(body.channel, more)) this.#judge.fail(`${id} exceeds the limit of a queue`)
      const { data } = this.#calls.get(id)!
      this.owed.set(id, [...((data.jobs as Data[] | undefined) ?? [data])])
      return this.#judge.count('jobs added together')
    }
    const name = body.queue as string
    const ledger = this.ledgers.get(name) ?? (op === 'set' ? this.#create(line) : undefined)
    if (ledger === undefined) return this.#judge.fail(`${op} counts for queue ${name}, which does not exist`)
    if (op === 'delete') {
      this.ledgers.delete(name)
      this.#endNamesIfAlone(ledger.channel)
      return this.#judge.count('queue deleted')
    }
    const queue = this.queues.byName.get(name)!
    if (op === 'set') ledger.set(body)
    else if (op === 'load') this.#judge.count('load')
    else if (op === 'extend') ledger.extend(body)
    else if (op === 'purge') ledger.purge(body)
    else if (op === 'finish') {
      ledger.finish(body)
      if (body.max !== undefined) ledger.takeInLine(line, this.#noteLease(line, queue), false)
      this.owed.set(id, [...((this.#calls.get(id)!.data.send as Data[] | undefined) ?? [])])
    } else if (op === 'take') ledger.take(line, this.#noteLease(line, queue))
    else ledger.manage(body)
    if (op === 'retry') this.#names.noteRetry(body.jobs as number[])
    this.#compare(ledger, queue)
    this.#checkMemory()
  }

  #noteLease({ n, id }: ParsedLine, queue: Queue): Handed[] {
    const handed = handedBy(queue, n)
    this.leases.set(n, handed)
    this.#checkLarge(id, handed)
    return handed
  }

  #checkLarge(take: string, handed: readonly Handed[]): void {
    const job = handed.find(({ n }) => this.#lines.get(n)?.body.large !== undefined)
    if (job === undefined) return
    this.#judge.count('large job taken')
    if (handed.length > 1) this.#judge.fail(`H6: the large job ${job.n} shares its lease`)
    if (this.#calls.get(take)!.data.large !== true) this.#judge.fail(`H6: ${take} cannot read its job ${job.n}`)
  }

  #create({ n, body: { queue, channel = queue, from = 0, deleted_at } }: ParsedLine): Ledger {
    const { channels, storage } = this.#witness.state
    const hasNoRecord = !storage.policies.deletions?.get(channel as string)?.[0]
    if (from !== 0 && hasNoRecord && channels.has(channel as string)) this.#endNamesIfAlone(channel)
    const ledger = new Ledger(queue as string, channel as string, n, this.#judge)
    const after = from === 'last' ? n : (from as number)
    for (const line of this.messages)
      if (line.body.channel === channel && line.n > after && !this.hasExpired(line.n, n)) ledger.add(line)
    if (from === 0 || deleted_at !== undefined) this.#fromStart.add(ledger)
    this.ledgers.set(ledger.name, ledger)
    return ledger
  }

  /** Q117: the names of a channel end with its last queue, or else with the next one that begins later. */
  #endNamesIfAlone(channel: unknown): void {
    const hasQueue = [...this.ledgers.values()].some((ledger) => ledger.channel === channel)
    if (!hasQueue && this.#witness.state.level >= LEVELS.removals) this.#names.add(null)
  }

  /** Q1: up to `loaded`, a queue has exactly the open jobs, and it has counted the others. */
  #compare(ledger: Ledger, { name, channel, jobs, leases, loaded, since, unloaded, urgentAt }: Queue): void {
    const { fail } = this.#judge
    let [inMemory, counted] = [0, 0]
    for (const entry of ledger.open.values()) {
      const job = jobs.get(entry.n)
      if (entry.n > loaded && entry.priority > 0) this.#judge.count('job ahead of the backlog')
      if (entry.n > loaded && entry.priority === 0) counted += entry.n > since ? 1 : 0
      // A queue from 0 that is made during a compaction begins above the low-water mark, which is known only later.
      else if (job === undefined && this.#fromStart.has(ledger) && this.hasExpired(entry.n, since))
        ledger.open.delete(entry.n)
      else if (job === undefined) fail(`Q1: queue ${name} has lost job ${entry.n}`)
      else if ((job.state === DEAD) !== ledger.isDead(entry))
        fail(`Q7: queue ${name} is wrong on whether ${job.n} is dead`)
      else if (entry.until === null && job.state === LEASED) fail(`Q20: the lease of job ${job.n} has not ended`)
      else if (entry.until !== null && entry.until !== leases.get(job.lease)?.until)
        fail(`Q15: the lease of job ${job.n} does not end at ${entry.until}`)
      else inMemory++
    }
    if (jobs.size > inMemory) fail(`Q2: queue ${name} has a job that is not open`)
    // After an erasure, `recount` assumes a message before the tail. There may be only urgent ones.
    const isGuess = urgentAt !== undefined && loaded < channel.tailAfter && hasErased(this.#witness.state.storage)
    if (unloaded !== counted && !(isGuess && unloaded === counted + 1))
      fail(`queue ${name} counts ${unloaded} jobs in the files instead of ${counted}`)
  }

  /** Q10. */
  #checkMemory(): void {
    const { sizes, byName, channels } = this.queues
    let entries = 0
    for (const { jobs } of byName.values()) entries += jobs.sizeInMemory
    if (this.queues.packed > 0) this.#judge.count('job packed')
    if (entries >= sizes.entries) this.#judge.count('entry limit met')
    // Only short queues may exceed the limit.
    for (const { jobs, settings } of byName.values()) {
      const inMemory = jobs.inMemory()
      // Jobs with a priority may be under way when the limit is met.
      const urgent = inMemory.filter(({ priority }) => priority > 0).length
      // Q55: a few idle jobs stay unpacked. So do the oldest jobs of a queue that has become serial.
      const idle = settings.serial ? sizes.load : Math.max(1, sizes.load / 4, inMemory.length / 8)
      entries -= inMemory.length - urgent - idle <= sizes.load ? inMemory.length : urgent + idle
    }
    if (entries > sizes.entries) this.#judge.fail(`Q10: the long queues have ${entries} entries`)
    for (const { name, tail } of channels.values())
      if (tail.length > 2 * sizes.tail) this.#judge.fail(`Q10: the tail of ${name} has ${tail.length} messages`)
  }
}
