/** Folds the lines that are left, and writes those that stay. Until the first loss, it folds as a server does. */

import { createBufferedEvent } from '../../core/records/event.ts'
import { readHead } from '../../core/records/head.ts'
import {
  addLine,
  codeOfRefusal,
  createLineWriter,
  makeLine,
  type ParsedLine,
  parseLine,
  REFUSALS,
  SKIPPED,
  takeLines,
  textOf,
} from '../../core/records/lines.ts'
import { foldEvent, replayLine, replayWatched } from '../../core/writes/applying.ts'
import { isOrphan, ORPHAN } from '../../core/writes/chains.ts'
import { assignPosition } from '../../core/writes/ordering.ts'
import { outcomeOfLine, rememberId } from '../../core/writes/window.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type Large, PIECES_LOG } from '../../protocol/large.ts'
import { RULES_LOG } from '../../protocol/levels.ts'
import { type Gap, isInGap } from '../../protocol/losses.ts'
import { PASSWORDS_LOG } from '../../protocol/names.ts'
import { type Origin, readOrigin } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { CUTS_LOG, type Erasure, type Subject } from '../../protocol/storage.ts'
import { forget } from '../../services/forget.ts'
import type { State } from '../../services/index.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { ROUTES_LOG } from '../../services/queues/listeners/logs.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import { moveWindow } from '../../store/compaction/state-file.ts'
import { recordsClaims } from '../../upgrade/stored-rules.ts'
import { admitHash, lockAccounts } from './accounts.ts'
import type { AmqpUserLocks } from './amqp-users.ts'
import type { Beginning } from './beginning.ts'
import type { JournalEvent } from './journal.ts'
import type { FoundLine } from './lines.ts'
import type { Missing, Step } from './merge.ts'
import type { Output } from './output.ts'
import { QueueRepair } from './queues.ts'

export const LOGINS_LOG = 'logins'
export const CHANNELS_LOG = 'channels'
/** What the servers have said about a compaction does not hold for files that lack lines. */
const COMPACTION_OPS: readonly unknown[] = ['cut', 'built', 'clean']
const WAIT_OPS: readonly unknown[] = ['wait', 'signal']

export type ReplayOptions = Beginning & {
  app: Application<State>
  output: Output
  amqpUsers: AmqpUserLocks
  /** The erasures that were open at the last checkpoint. */
  erasures: readonly Erasure[]
  /** The channel of each queue that the manifest knows. */
  channels: Map<string, string>
  /** The feature level that the folder's marker states. */
  markedLevel: number
  /** Gets each line of the new folder. */
  onLine(line: ParsedLine): void
}

export class Replay {
  /** The lines that are not in the new folder. */
  readonly gaps: Gap[] = []
  /** The logs of which the state lacks an event. */
  readonly unapplied = new Set<string>()
  /** The messages whose large payloads have lost a piece. */
  readonly incomplete = new Set<number>()
  /** The schedules that some line names in vain. */
  readonly schedules = new Set<string>()
  readonly queues: QueueRepair
  /** The last line, but with the last position, and the highest clock. */
  last: ParsedLine = {
    n: 0,
    clock: 0,
    origin: 'server-1@1' as Origin,
    seq: 0,
    id: '',
    time: 0,
    log: '',
    skipped: null,
    body: {},
  }
  /** No origin has a higher number. */
  views = 0
  /** Whether the state is still the one that the server had. */
  isExact: boolean
  readonly #options: ReplayOptions
  readonly #state: State
  readonly #writer = createLineWriter()
  /** By log, the gap that no line has followed yet. */
  readonly #openGaps = new Map<string, Gap>()
  /** The last event that has announced a list of messages. Their positions follow its own. */
  #list: ParsedLine | null = null

  constructor(options: ReplayOptions) {
    const { app, state, output, channels, stateAt, snapshotAt } = options
    this.#options = options
    this.#state = state
    this.queues = new QueueRepair(app, state, output, channels, this.gaps)
    this.isExact = stateAt >= snapshotAt
    if (!this.isExact) this.queues.doubtsUpTo = snapshotAt
  }

  take(step: Step): void {
    if ('missing' in step) this.#miss(step.missing)
    else if ('found' in step) this.#takeLine(step.found)
    else this.#takeEvent(step.event, step.n)
  }

  /** Adds an event of the salvage itself, with an origin that no server has had. */
  append(log: string, body: Data, origin: Origin): void {
    const { n, clock, seq, time } = this.last
    const id = `salvage-${n + 1}`
    const head = { clock: clock + 1, origin, seq: origin === this.last.origin ? seq + 1 : 1, id, time }
    const line = { ...head, n: n + 1, log, skipped: null, body }
    replayLine(this.#options, line)
    this.#store(line, this.#publicLine(line, Buffer.from(makeLine(head, body))))
  }

  raiseLevelTo(level: number): void {
    for (let next = this.#state.level + 1; next <= level; next++)
      replayLine(this.#options, { ...this.last, log: RULES_LOG, body: { level: next } })
  }

  #takeLine({ line, bytes, file, trust: found }: FoundLine): void {
    const { n } = line
    // A job can begin a wait anew, and get a signal again, but only if the state does not point to the lost line.
    const isReadAgain = file === QUEUES_LOG && WAIT_OPS.includes(line.body.op)
    const trust = found === 'likely' && isReadAgain ? 'doubtful' : found
    if (trust === 'doubtful') this.#miss({ first: n, last: n, logs: [file] }, false)
    if (trust === 'likely') this.#giveUp(file, n, n)
    // Even a doubtful message shows the queues in which a job is lost.
    if (trust !== 'doubtful' || file === PUBLICATIONS) this.#fold(line, bytes)
    if (trust === 'whole') this.#store(line, bytes)
    else if (file === PUBLICATIONS) this.queues.noteAbsent(readHead(n, 0, bytes, 0, bytes.length))
  }

  /** Without a public line, the effect of an event is decided anew. After a loss, nothing may refuse it (N3). */
  #takeEvent({ log, bytes, skipped }: JournalEvent, n: number): void {
    const event = parseLine(textOf(bytes, 0, bytes.length), log)!
    const { app, state, window, stateAt } = this.#options
    const isFoldedNow = skipped === undefined && this.isExact && n > stateAt
    const accept: typeof foldEvent = () =>
      event.log === REFUSALS ? codeOfRefusal(event) : isOrphan(window, buffered) ? ORPHAN : null
    const buffered = createBufferedEvent(event.clock, event.log, event.id, bytes, 0, bytes.length, event.fingerprint)
    const folding = { app, state, window, position: n - 1, digest: { hi: 0, lo: 0 } }
    const decide = () =>
      assignPosition(folding, buffered, readOrigin(event.origin)!.rank, event.seq, isFoldedNow ? foldEvent : accept)
    const line = { ...event, n, skipped: skipped === undefined ? decide() : skipped }
    const publicLine = this.#publicLine(line, bytes)
    if (!isFoldedNow) this.#fold(line, publicLine)
    this.#store(line, publicLine, skipped === undefined)
  }

  #publicLine({ n, log, skipped }: ParsedLine, event: Uint8Array): Uint8Array {
    addLine(this.#writer, n, event, 0, event.length, skipped === null ? undefined : { log, reason: skipped })
    return takeLines(this.#writer)
  }

  #store(line: ParsedLine, bytes: Uint8Array, isRemembered = false): void {
    const { output, window, windowAt, onLine } = this.#options
    const { n, log, body } = line
    const file = line.skipped === null ? log : SKIPPED
    output.add(file, n, bytes)
    this.#openGaps.delete(file)
    if (n > windowAt && !isRemembered) rememberId(window, line.id, n, outcomeOfLine(line), line.fingerprint)
    const pieces = file === PUBLICATIONS ? (body.large as Large | undefined)?.pieces : undefined
    if (pieces?.some((piece) => isInGap(this.gaps, PIECES_LOG, piece))) this.incomplete.add(n)
    if (file === QUEUES_LOG && body.op === 'delete') this.queues.noteDeletion(body.queue)
    this.last = { ...line, clock: Math.max(line.clock, this.last.clock) }
    this.views = Math.max(this.views, readOrigin(line.origin)!.incarnation)
    onLine(line)
  }

  #fold(line: ParsedLine, bytes: Uint8Array): void {
    const { app, stateAt } = this.#options
    const { n, log, body } = line
    if (line.skipped !== null) return
    if (log === QUEUES_LOG && body.op === 'add') this.#list = line
    // No stored state includes that of plug-ins.
    if (app.pluginLogs?.includes(log)) return replayLine(this.#options, line)
    if (n <= stateAt) return
    if (!this.isExact) return this.#force(line, bytes)
    replayLine(this.#options, line)
    replayWatched(this.#options, log, n, readOrigin(line.origin)!.rank, { blob: bytes, start: 0, end: bytes.length })
  }

  /** Gives a line the effect that it once had, although the state lacks something. */
  #force(line: ParsedLine, bytes: Uint8Array): void {
    const { n, log, body, time } = line
    const state = this.#state
    if (typeof body.term === 'number') state.term = { ...state.term, n: body.term }
    if (log === PUBLICATIONS) this.queues.prepareLink(line)
    if (log === PUBLICATIONS) return this.queues.applyMessage(readHead(n, 0, bytes, 0, bytes.length))
    if (log === RULES_LOG) return this.raiseLevelTo(Number(body.level))
    if (log === QUEUES_LOG) {
      if (!this.queues.applyEvent(line) && typeof body.schedule === 'string') this.schedules.add(body.schedule)
      return
    }
    if (log === CUTS_LOG && COMPACTION_OPS.includes(body.op)) return
    if (log === PASSWORDS_LOG) admitHash(state, body)
    replayLine(this.#options, line)
    if (log === CHANNELS_LOG) this.queues.noteChannel(body)
    if (log !== CUTS_LOG || body.op !== 'erase') return
    const { op: _, now: __, term: ___, asked, ...subject } = body
    const isByUser = asked === true || subject.own !== undefined
    this.#reopen({
      n,
      time,
      kind: body.kind,
      subject: subject as Subject,
      upTo: 0,
      ...(isByUser && { byUser: true }),
    } as Erasure)
  }

  /** N5: an erasure that has once begun goes on. */
  #reopen(erasure: Erasure): void {
    const { open } = this.#state.storage
    if (open.some(({ n }) => n === erasure.n)) return
    open.push(erasure)
    forget(this.#state, erasure.subject!, erasure.time, erasure.byUser === true)
  }

  /** @param mayBeListed whether nothing but a list before them tells of the messages at these positions */
  #miss({ first, last, logs }: Missing, mayBeListed = true): void {
    const { stateAt, erasures, markedLevel } = this.#options
    const state = this.#state
    this.#pass(first, last)
    for (const log of logs) this.#giveUp(log, first, last)
    const isUnapplied = last > stateAt && logs.length > 0
    if (isUnapplied) this.isExact = false
    if (mayBeListed && logs.includes(PUBLICATIONS) && this.#list !== null) {
      const { n: listAt, time, body } = this.#list
      for (let n = first; n <= Math.min(last, listAt + Number(body.count)); n++) {
        const head = { n, time, bytes: 1, fields: { channel: body.channel } }
        this.queues.noteAbsent(head)
        if (n > stateAt) this.queues.applyMessage(head)
      }
    }
    if (!isUnapplied) return
    for (const log of logs) this.unapplied.add(log)
    if (logs.includes(QUEUES_LOG)) this.queues.doubtsUpTo = Math.max(this.queues.doubtsUpTo, last)
    if (logs.includes(RULES_LOG)) this.raiseLevelTo(Math.min(markedLevel, state.level + last - first + 1))
    if (logs.includes(PASSWORDS_LOG)) lockAccounts(state, recordsClaims(state.level) && !this.unapplied.has(LOGINS_LOG))
    if (logs.includes(ROUTES_LOG)) this.#options.amqpUsers.lockAll(first)
    for (const erasure of erasures) if (erasure.n >= first && erasure.n <= last) this.#reopen(erasure)
  }

  #pass(first: number, last: number): void {
    const { window, windowAt } = this.#options
    moveWindow(window, Math.max(first - 1, windowAt), last)
    this.last = { ...this.last, n: last }
  }

  #giveUp(log: string, first: number, last: number): void {
    this.#pass(first, last)
    const open = this.#openGaps.get(log)
    if (open !== undefined) open.last = last
    else this.gaps.push(this.#openGaps.set(log, { log, first, last }).get(log)!)
  }
}
