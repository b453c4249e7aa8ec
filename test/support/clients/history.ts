/**
 * Compares the operations of clients with the servers' files. Each text is sent by only one operation, retries included, so the
 * text identifies the operation in the files.
 */
import assert from 'node:assert/strict'
import { readOrigin } from '../../../src/protocol/replica.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { areEqual, assertPrefixes, linesOf, type PublicFiles } from '../files.ts'
import { waitFor } from '../wait.ts'

export type Operation = {
  /**
   * Operations with the same value are ordered in real time: a request that is sent after an answer comes after the answered
   * one.
   */
  client: string
  /** The message; for a login the user, for a new channel its name. */
  text: string
  invokedAt: number
  /** null if there was no answer. */
  answeredAt: number | null
  /** `refused` is final, without effect. `unknown` (no answer, or a retriable error) took effect once or not at all. */
  result: 'ok' | 'refused' | 'unknown'
  /** The text of the error, for reports; empty if there was none. */
  error: string
}

export type Findings = {
  /** Answered OK, but not in the files. */
  lost: string[]
  /** In the files more than once. */
  doubled: string[]
  /** In the files, although no client sent it or although it was refused. */
  phantom: string[]
  /** Pairs in the wrong order: the later text was sent after the earlier one had been answered, but comes before it. */
  misplaced: string[]
}

export type Line = Record<string, unknown> & { n: number; clock: number; origin: string; seq: number; id: string }

/** Every line of every public file of a server, in the order of positions. */
export function orderedLines(files: PublicFiles, server: string): Line[] {
  const names = Object.keys(files[server] ?? {})
  const lines = names.flatMap((name) => linesOf(files, server, name)) as Line[]
  return lines.sort((a, b) => a.n - b.n)
}

/** The users whose messages the operations cover. With `everybody`, every line in every file must belong to an operation. */
export type Senders = ReadonlySet<unknown> | 'everybody'

/** The text of the operation that a line belongs to; null if the line does not count. */
function textOf(line: Line, senders: Senders): string | null {
  const { message, channel, user, src } = line
  if (senders === 'everybody') return String(message ?? channel ?? user)
  return typeof message === 'string' && senders.has(user ?? src) ? message : null
}

/** Compares operations with one server's files. Messages of other users, such as bots, are ignored. */
export function compare(operations: readonly Operation[], senders: Senders, lines: readonly Line[]): Findings {
  const findings: Findings = { lost: [], doubled: [], phantom: [], misplaced: [] }
  const byText = new Map(operations.map((operation) => [operation.text, operation]))
  assert.equal(byText.size, operations.length, 'every operation must have a text of its own')
  const found: Operation[] = []
  const seen = new Set<string>()
  for (const line of lines) {
    const text = textOf(line, senders)
    // A skipped event had no effect; usually its id is a repeat.
    if (text === null || line.skipped !== undefined) continue
    const operation = byText.get(text)
    if (seen.has(text)) findings.doubled.push(`${text} (${line.id})`)
    else if (operation === undefined) findings.phantom.push(`${text}: nobody sent it`)
    else if (operation.result === 'refused') findings.phantom.push(`${text}: it was refused (${operation.error})`)
    else found.push(operation)
    seen.add(text)
  }
  for (const { text, result } of operations) if (result === 'ok' && !seen.has(text)) findings.lost.push(text)
  findings.misplaced = misplaced(found)
  return findings
}

/** Goes through the files from the end, to find texts that come before one that had been answered when they were sent. */
function misplaced(found: readonly Operation[]): string[] {
  const wrong: string[] = []
  const firstAnswered = new Map<string, Operation>()
  for (const later of found.toReversed()) {
    const earlier = firstAnswered.get(later.client)
    if (earlier !== undefined && earlier.answeredAt! < later.invokedAt)
      wrong.push(`${later.text} stands before ${earlier.text}`)
    if (later.result === 'ok' && (earlier === undefined || later.answeredAt! < earlier.answeredAt!))
      firstAnswered.set(later.client, later)
  }
  return wrong
}

/** Checks that on every server, no operation is lost, doubled, invented or out of order. */
export function assertHistory(operations: readonly Operation[], senders: Senders, files: PublicFiles): void {
  for (const server of Object.keys(files)) {
    const findings = compare(operations, senders, orderedLines(files, server))
    assert.deepEqual(findings, { lost: [], doubled: [], phantom: [], misplaced: [] }, server)
  }
}

/**
 * Checks what must hold for the files of every server, whatever clients sent:
 * - positions 1, 2, 3 … over all files;
 * - one total order by clock, rank and incarnation, unless a log has decided the order;
 * - each origin's `seq` without a gap;
 * - each id takes effect at most once (docs/internals/replication.md, R10): an event is a duplicate exactly if an event with its id
 *   came before, a refusal exactly if an event or a refusal did. In a log, the first line of an id decides (L3), so every
 *   later one is a duplicate.
 * @param base the position of a compaction. Lines up to it may be missing.
 */
export function assertOrder(files: PublicFiles, server: string, isByClock = true, base = 0): void {
  const newest = new Map<string, Line>()
  const lines = orderedLines(files, server)
  const [events, refusals] = [new Set<string>(), new Set<string>()]
  for (const [index, line] of lines.entries()) {
    const place = `${server}, position ${line.n}`
    const last = lines[index - 1]?.n ?? 0
    assert.ok(line.n > last && line.n <= Math.max(last, base) + 1, `${place}: positions have a gap or repeat`)
    const { n, seq } = newest.get(line.origin) ?? { n: 0, seq: 0 }
    const follows = n < base ? line.seq > seq : line.seq === seq + 1
    assert.ok(follows, `${place}: seq of ${line.origin} has a gap or repeats`)
    newest.set(line.origin, line)
    assert.ok(!isByClock || index === 0 || precedes(lines[index - 1]!, line), `${place}: not in total order`)
    const isRepeat = line.skipped === 'duplicate'
    const isRefusal = line.log === 'refusals'
    const cameBefore = events.has(line.id) || ((isRefusal || !isByClock) && refusals.has(line.id))
    if (cameBefore !== isRepeat && !(isRepeat && base > 0)) {
      const all = JSON.stringify(lines.filter(({ id }) => id === line.id))
      assert.fail(`${place}: id ${line.id} ${isRepeat ? 'is new' : 'came before'}; its lines are ${all}`)
    }
    ;(isRefusal ? refusals : events).add(line.id)
  }
}

function precedes(a: Line, b: Line): boolean {
  if (a.clock !== b.clock) return a.clock < b.clock
  const [first, second] = [readOrigin(a.origin)!, readOrigin(b.origin)!]
  return first.rank === second.rank ? first.incarnation < second.incarnation : first.rank < second.rank
}

/**
 * Waits until all servers have the same files, and checks them. No client may be writing any more.
 * @returns how long this took, ms
 */
export async function assertSettled(
  cluster: Pick<Cluster, 'publicFiles' | 'log'> & Partial<Pick<Cluster, 'config'>>,
  operations: readonly Operation[],
  users: readonly string[] | 'everybody',
  servers = 3,
): Promise<number> {
  const from = Date.now()
  const senders: Senders = typeof users === 'string' ? users : new Set(users)
  let files: PublicFiles = {}
  await waitFor(
    () => {
      files = cluster.publicFiles()
      assertPrefixes(files)
      if (Object.keys(files).length !== servers || !areEqual(files)) return false
      return compare(operations, senders, orderedLines(files, Object.keys(files)[0]!)).lost.length === 0
    },
    () => `equal files with everything that was answered OK: ${describe(files, operations, senders)}`,
  )
  assertHistory(operations, senders, files)
  for (const server of Object.keys(files)) assertOrder(files, server, !cluster.config?.logAddress)
  return Date.now() - from
}

function describe(files: PublicFiles, operations: readonly Operation[], senders: Senders): string {
  const servers = Object.keys(files).map((server) => {
    const lines = orderedLines(files, server)
    const { lost } = compare(operations, senders, lines)
    return `${server} has ${lines.length} lines, misses ${lost.length}${lost.length > 0 ? ` (${lost.slice(0, 3)} …)` : ''}`
  })
  return servers.join('; ')
}
