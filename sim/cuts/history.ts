/**
 * The full history, which forgets nothing. It follows the ordered lines, and notes the policies, the erasures and the
 * votes without the code of services/storage. Only whether a compaction counts is taken from the fold, and is then
 * checked.
 */
import { type ParsedLine, SKIPPED } from '../../src/core/records/lines.ts'
import type { Ordering } from '../../src/core/writes/ordering.ts'
import { firstLevelOf, inCluster, LEVELS } from '../../src/protocol/levels.ts'
import { type Origin, readOrigin } from '../../src/protocol/replica.ts'
import type { Application } from '../../src/protocol/service.ts'
import { type Own, type Proposal, policyOf, type RetentionPolicy, type Subject } from '../../src/protocol/storage.ts'
import type { State } from '../../src/services/index.ts'
import { EPOCH_MS } from '../cluster/machine.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import { createFold, foldLine, type Summary, summarise } from './fold.ts'

/** `channel` is also that of a queue's line. `at` is the true time at which the line was first in a file. */
export type Entry = {
  line: ParsedLine
  file: string
  channel: string | null
  bytes: Buffer
  at: number
  /** For a step, the message of its parent. */
  parent: Entry | undefined
}

/**
 * `upTo` is the position of the compaction that took it up. The compaction `removedBy` has removed its last line, and
 * its `texts`.
 */
export type Erased = { n: number; subject: Subject; upTo: number; removedBy: number; texts: string[] }

/** By `channel NAME`, `file NAME`, `default`, `fallback`, or `built-in NAME` for a channel that a queue has made. */
export type RuleBook = ReadonlyMap<string, RetentionPolicy>

/** A cluster that began at this level or a later one lets old refusals expire. */
const ENDS_LEVEL = 17

/** A compaction, with all that held at its position. */
export type Proposed = Proposal & {
  n: number
  rules: RuleBook
  /** Whether K33 is in force. */
  trims: boolean
  /** Whether K20 and the later ones have held from the cluster's beginning. */
  endsRefusals: boolean
  channels: ReadonlySet<string>
  /**
   * Lines up to this position have only their own time. The first policy was set at a time that was `aheadMs` wrong.
   */
  dated: number
  aheadMs: number
  erasures: Erased[]
  /** For each channel with queues, how far all of them have loaded it; and the lines that open jobs need. */
  loaded: Map<string, number>
  needed: Set<number>
  /** The first positions of the open uploads. */
  uploads: number[]
  summary: Summary
  votes: Map<number, string>
  agreed: { n: number; at: number; sha256: string } | null
}

export const isRuled = (rules: RuleBook): boolean => [...rules.values()].some(({ ms, bytes }) => ms + bytes > 0)

export function ruleOfChannel(rules: RuleBook, channel: string): RetentionPolicy | undefined {
  const [own, other] = [rules.get(`channel ${channel}`), rules.get('default')]
  if (own === undefined) return other ?? rules.get('fallback') ?? rules.get(`built-in ${channel}`)
  return own.yields && other !== undefined && ageOf(other) > own.ms ? other : own
}

/** K20: the fallback, if it applies to a file's lines without a channel. */
export const fallbackOfFile = (rules: RuleBook, file: string): RetentionPolicy | undefined =>
  rules.has(`file ${file}`) || ['channels', '_rules', '_pieces', 'cuts', 'routes'].includes(file)
    ? undefined
    : rules.get('fallback')

const ageOf = (rule: RetentionPolicy | null | undefined): number => rule?.ms || Number.POSITIVE_INFINITY

export class History {
  /** By position − 1. */
  readonly entries: Entry[] = []
  readonly rules = new Map<string, RetentionPolicy>()
  readonly erasures: Erased[] = []
  readonly cuts = new Map<number, Proposed>()
  readonly fold: Ordering
  onLine = (_: Entry): void => {}
  readonly #cluster: Cluster
  readonly #onAgreed: (cut: Proposed) => void
  readonly #channels = new Map<unknown, string>()
  /** For each event, by origin and seq, how far its server had ordered when it made it. */
  readonly #madeAt = new Map<Origin, number[]>()
  #dated = Number.POSITIVE_INFINITY
  #ruledAt = 0
  #aheadMs = 0
  /** For each user, the position of the last hash that has given the name a password. */
  readonly #claimedAt = new Map<unknown, number>()
  /** The last erasure that a compaction has taken up. */
  #takenUp = 0

  constructor(cluster: Cluster, app: Application, onAgreed: (cut: Proposed) => void) {
    this.#cluster = cluster
    this.#onAgreed = onAgreed
    this.fold = createFold(app, cluster.world.weather.options.windowPositions)
  }

  get state(): State {
    return this.fold.state as State
  }

  stepped({ replica }: SimServer): void {
    const { own, position } = replica!
    if (own !== null) {
      const made = this.#madeAt.get(own.origin) ?? this.#madeAt.set(own.origin, []).get(own.origin)!
      while (made.length < own.receivedSeq) made.push(position)
    }
    this.catchUp()
  }

  catchUp(): void {
    const { check, world } = this.#cluster
    while (check.lines.has(this.entries.length + 1)) {
      const line = check.lines.get(this.entries.length + 1)!
      if (line.n === 1) inCluster(this.state, check.identity())
      const bytes = check.bytesOf(line)
      const file = line.skipped === null ? line.log : SKIPPED
      const parent = line.body.parent === undefined ? undefined : this.entries[Number(line.body.parent) - 1]
      this.entries.push({ line, file, parent, channel: this.#channelOf(line), bytes, at: world.schedule.now })
      if ((this.#madeAt.get(line.origin)?.[line.seq - 1] ?? this.#takenUp) < this.#takenUp)
        check.fail(`K8: ${line.id} follows the cut of erasure ${this.#takenUp}, but was made without knowing of it`)
      const { pending } = this.state.storage
      foldLine(this.fold, line, bytes)
      if (file === 'cuts') this.#note(line)
      else this.#noteStranger(line)
      this.#noteBuiltIn(this.entries.at(-1)!)
      this.onLine(this.entries.at(-1)!)
      const hasEnded = pending !== null && pending !== this.state.storage.pending
      if (hasEnded && file !== 'cuts') check.fail(`K13: ${line.id} cancels cut ${pending.cut}`)
      if (hasEnded && this.cuts.get(pending.cut)!.agreed === null)
        countFault(world, line.body.op === 'cut' ? 'cut replaced' : 'cut given up')
    }
  }

  #channelOf({ log, skipped, body: { op, queue, channel } }: ParsedLine): string | null {
    if (log !== 'queues' || queue === undefined) return typeof channel === 'string' ? channel : null
    if (op !== 'set' || this.state.queues.byName.has(queue as string)) return this.#channels.get(queue) ?? null
    if (skipped === null) this.#channels.set(queue, String(channel ?? queue))
    return String(channel ?? queue)
  }

  #beginRule(n: number, now: unknown): void {
    if (isRuled(this.rules)) return
    this.#dated = n
    this.#aheadMs = Math.max(0, Number(now) - EPOCH_MS - this.#cluster.world.schedule.now)
  }

  /** K34. The state says when a channel loses the built-in policy, which is safe at any time. */
  #noteBuiltIn({ file, channel, line: { n, id, body } }: Entry): void {
    const { check } = this.#cluster
    const marked = this.state.storage.policies.builtIn ?? new Set()
    if (file === 'channels' && marked.has(channel!)) {
      const set = this.entries.findLast(({ line }) => line.id === body.with)?.line.body
      if (set?.op !== 'set' || set.keep_ms !== undefined) check.fail(`K34: ${id} gives ${channel} the built-in policy`)
      this.#beginRule(n, body.now)
      this.rules.set(`built-in ${channel}`, { ms: 7 * 86_400_000, bytes: 0, builtIn: true })
    }
    if (
      file === 'publications' &&
      body.with === undefined &&
      marked.has(channel!) &&
      !this.state.queues.channels.has(channel!)
    )
      check.fail(`K34: ${channel} keeps the built-in policy after the publish ${id}`)
    for (const name of this.rules.keys())
      if (name.startsWith('built-in ') && !marked.has(name.slice('built-in '.length))) this.rules.delete(name)
  }

  #noteStranger({ n, id, log, skipped, body }: ParsedLine): void {
    const { check, world } = this.#cluster
    if (log === 'queues' && skipped === 'unavailable') countFault(world, 'queue refused during a cut')
    if (skipped !== null) return
    if (log === 'passwords' && body.replaces === null && this.state.passwords.get(body.user as string) === body.hash)
      this.#claimedAt.set(body.user, n)
    if (body.keep_ms === undefined) return
    this.#beginRule(n, body.now)
    this.rules.set(`channel ${body.queue}`, {
      ms: Number(body.keep_ms),
      bytes: 0,
      yields: true,
      ...(body.deletable === true && { deletable: true }),
    })
    const other = this.rules.get('default')
    if (other && ageOf(policyOf(this.state.storage.policies, body.queue as string)) < ageOf(other))
      check.fail(`K13: ${id} has made a channel keep less than the default`)
  }

  #noteDeletion(id: string, channel: unknown): void {
    countFault(this.#cluster.world, 'channel deleted by a program')
    if (!this.rules.get(`channel ${channel}`)?.deletable || this.rules.has('default'))
      this.#cluster.check.fail(`K13: ${id} deletes a channel that others may want to keep`)
  }

  #note({ n, id, origin, seq, body }: ParsedLine): void {
    if (body.op === 'keep') {
      const target =
        ['default', 'fallback'].find((one) => body[one]) ??
        (body.file ? `file ${body.file}` : `channel ${body.channel}`)
      this.#beginRule(n, body.now)
      const counting = !body.default && { countsJobs: true as const }
      if (body.unset) this.rules.delete(target)
      else this.rules.set(target, { ms: Number(body.ms ?? 0), bytes: Number(body.bytes ?? 0), ...counting })
      this.#ruledAt = n
    } else if (body.op === 'erase') {
      const { op: _, now: __, asked, ...subject } = body
      if (asked) this.#noteDeletion(id, body.channel)
      const [claimedAt, own] = [this.#claimedAt.get(body.user) ?? 0, body.own as Own | undefined]
      const knewClaim = claimedAt > 0 && (this.#madeAt.get(origin)?.[seq - 1] ?? 0) >= claimedAt
      if (!id.startsWith('order-') && knewClaim && (own?.since ?? 0) < claimedAt)
        this.#cluster.check.fail(`K13: ${id} erases lines from before the password at ${claimedAt}`)
      this.erasures.push({ n, subject: subject as Subject, upTo: 0, removedBy: 0, texts: [] })
      if (subject.kind === 'channel') this.rules.delete(`channel ${subject.channel}`)
    } else if (body.op === 'cut' && this.state.storage.pending?.n === n) this.#propose(n, body as Proposal)
    else if (body.op === 'built') this.#vote(n, readOrigin(origin)!.rank, body.cut as number, body.sha256 as string)
  }

  #propose(n: number, proposal: Proposal): void {
    for (const erasure of this.erasures) {
      if (erasure.upTo > 0 || erasure.n > proposal.known) continue
      erasure.upTo = n
      this.#takenUp = erasure.n
      if (erasure.subject.kind === 'channel') this.rules.delete(`channel ${erasure.subject.channel}`)
    }
    const [loaded, needed] = [new Map<string, number>(), new Set<number>()]
    for (const { channel, jobs, loaded: upTo } of this.state.queues.byName.values()) {
      loaded.set(channel.name, Math.min(upTo, loaded.get(channel.name) ?? upTo))
      for (const job of jobs.values()) needed.add(job.n).add(job.failedAt).add(job.lastLine)
    }
    for (const step of this.state.queues.workflows.steps.keys()) needed.add(step)
    const erasures = this.erasures.filter(({ upTo, removedBy }) => upTo > 0 && removedBy === 0)
    const facts = { n, rules: new Map(this.rules), dated: this.#dated, erasures, loaded, needed }
    this.cuts.set(proposal.cut, {
      ...proposal,
      ...facts,
      trims: this.state.level >= LEVELS.removals,
      endsRefusals: firstLevelOf(this.#cluster.check.identity()) >= ENDS_LEVEL,
      channels: new Set(this.state.channels.toJSON()),
      aheadMs: this.#aheadMs,
      uploads: [...this.state.queues.uploads.open.values()].map(({ began }) => began),
      summary: summarise(this.fold),
      votes: new Map(),
      agreed: null,
    })
  }

  #vote(n: number, rank: number, number: number, sha256: string): void {
    const { check, world } = this.#cluster
    const cut = this.cuts.get(number)!
    cut.votes.set(rank, sha256)
    const base = this.state.storage.bases.at(-1)
    if (cut.agreed !== null || base?.cut !== number) return
    const same = cut.ranks.filter((one) => cut.votes.get(one) === base.sha256)
    if (2 * same.length <= cut.ranks.length) check.fail(`K3: cut ${number} is agreed by ${same} of ${cut.ranks}`)
    if (this.#ruledAt > cut.n) check.fail(`K2: cut ${number} is agreed although a rule has changed since`)
    cut.agreed = { n, at: world.schedule.now, sha256: base.sha256 }
    this.#onAgreed(cut)
    if (isRuled(this.rules)) this.#dated = Math.min(this.#dated, cut.n)
  }
}
