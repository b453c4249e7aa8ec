/**
 * Copying public lines from another server. A joining server copies until it is nearly level with the others. A member
 * that is behind copies during a view change, up to exactly the position that the flushes decided. Lines are journalled
 * before they are written to the public files, so that a restart can tell valid lines in the files from the remains of
 * a power cut.
 */
import type { CopiedMessage, CopyMessage, Instance, Origin, Position, ReplicaMessage } from '../../protocol/replica.ts'
import { copiedRecord } from '../records/journal.ts'
import { type ParsedLine, parseLine, spans, textOf } from '../records/lines.ts'
import { journal, type Replica, stamp } from '../state.ts'
import { absorbLine } from '../writes/ordering.ts'
import { stopIfDifferent } from './sameness.ts'
import { hearOfView } from './view-change.ts'

const COPY_AGAIN_MS = 400
const LEVEL_AGAIN_MS = 500
const HELLO_MS = 250
/** A joining server that lacks at most this many positions asks to be admitted. The view change copies the rest. */
const NEARLY_LEVEL = 1000

/** Asks for the next piece if one is wanted, and takes in a received piece once its commit is done. */
export function progressCopy(r: Replica): void {
  absorbReceived(r)
  if (r.copying.received !== null) return
  const to = wantedUpTo(r)
  if (to === undefined) return
  const pause = r.level && r.change === null ? LEVEL_AGAIN_MS : COPY_AGAIN_MS
  if (r.copying.askedAt !== 0 && r.now - r.copying.askedAt < pause) return
  const givers = r.change !== null ? r.change.givers : [...r.peers.values()].map((peer) => peer.member.instance)
  const others = givers.filter((giver) => giver !== r.instance)
  if (others.length === 0) return
  const giver = others[r.copying.attempt++ % others.length]!
  r.copying.askedAt = r.now
  send(r, giver, to)
}

function send(r: Replica, giver: Instance, to: number | null): void {
  const copy = stamp(r, { type: 'copy', from: r.position, to, view: r.known?.number ?? 0 })
  r.effects.push({ type: 'send', to: giver, message: copy })
}

/** The position up to which lines are wanted now; null for all there are, undefined for none. */
function wantedUpTo(r: Replica): number | null | undefined {
  if (r.change !== null) return r.change.phase === 'copy' && r.position < r.change.target ? r.change.target : undefined
  return r.origin === null && r.known !== null ? null : undefined
}

/**
 * Answers a request for lines. A member that does not know the newest view gets no lines, only the number of that view.
 */
export function answerCopy(r: Replica, copy: CopyMessage): void {
  const view = r.known?.number ?? 0
  const newer = copy.to !== null && view > copy.view
  const upTo = newer ? copy.from : Math.min(copy.to ?? r.position, r.position)
  if (copy.from > upTo && copy.to !== null) return
  r.effects.push({ type: 'copy', to: copy.instance, from: copy.from, upTo: Math.max(copy.from, upTo), view })
}

/** The message with the lines that a `copy` effect asked for. */
export function makeCopied(
  r: Replica,
  from: Position,
  lines: Pick<CopiedMessage, 'to' | 'files'>,
  view: number,
): ReplicaMessage {
  return stamp(r, { type: 'copied', from, ...lines, position: r.position, view, writes: r.app.writes })
}

/** Takes copied lines if they continue the order. */
export function takeCopied(r: Replica, message: CopiedMessage): void {
  hearOfView(r, message.view, message.instance)
  const to = wantedUpTo(r)
  if (to === undefined || r.copying.received !== null || message.from !== r.position) return
  if (!stopIfDifferent(r, message)) return
  if (r.origin === null) r.level = message.position - message.to <= NEARLY_LEVEL
  if (message.to === message.from || (to !== null && message.to > to)) return
  const lines = readLines(message)
  if (lines === null || !continues(r, lines, message.clock)) {
    const text = 'dropped copied lines that are damaged or do not continue the order; asking another server'
    r.effects.push({ type: 'complain', text, fields: { from: message.rank } })
    return
  }
  r.copying.received = {
    files: message.files,
    lines,
    commitId: journal(r, copiedRecord(message.from, message.to, message.files)),
  }
}

/**
 * Reads the lines of all files, sorted by position.
 * @returns null unless they are exactly the stated positions
 */
function readLines(message: Pick<CopiedMessage, 'from' | 'to' | 'files'>): ParsedLine[] | null {
  const lines: ParsedLine[] = []
  for (const [log, bytes] of message.files) {
    let whole = 0
    for (const [start, end] of spans(bytes)) {
      const line = parseLine(textOf(bytes, start, end), log)
      if (line === null) return null
      lines.push(line)
      whole = end
    }
    if (whole !== bytes.length) return null
  }
  lines.sort((a, b) => a.n - b.n)
  if (lines.length !== message.to - message.from) return null
  return lines.every((line, i) => line.n === message.from + 1 + i) ? lines : null
}

/**
 * Whether every line is the next one of its origin; a restart relies on that.
 * @param clock the sender's
 */
function continues(r: Replica, lines: readonly ParsedLine[], clock: number): boolean {
  const ordered = new Map<Origin, number>()
  return lines.every((line) => {
    const { origin } = line
    const before = ordered.get(origin) ?? r.origins.get(origin)?.ordered ?? r.past.get(origin) ?? 0
    ordered.set(origin, line.seq)
    return line.seq === before + 1 && line.clock <= clock
  })
}

function absorbReceived(r: Replica): void {
  const received = r.copying.received
  if (received === null || r.journal.committed < received.commitId) return
  for (const line of received.lines) absorbLine(r, line)
  for (const [log, lines] of received.files) {
    const of = received.lines.filter((line) => (line.skipped === null ? line.log : 'skipped') === log)
    const first = of[0]
    if (first !== undefined) r.effects.push({ type: 'write', log, lines, first: first.n, last: of[of.length - 1]!.n })
  }
  r.copying = { attempt: r.copying.attempt, askedAt: 0, received: null }
}

/** A joining server that is level sends `hello`, so that the members can tell `ref` that they hear it. */
export function sayHello(r: Replica): void {
  if (r.origin !== null || !r.level || r.now - r.helloAt < HELLO_MS) return
  r.helloAt = r.now
  r.effects.push({ type: 'broadcast', message: stamp(r, { type: 'hello', writes: r.app.writes }) })
}
