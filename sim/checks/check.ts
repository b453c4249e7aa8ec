/**
 * Checks the invariants that show in files and states, at every write, step and restart:
 * - 1: of two copies of a file, one is a prefix of the other, and a position keeps its line for ever;
 * - 3: no event without a request;
 * - 4: each origin's events have the sequence numbers 1, 2, 3 …, the total order holds, and no clock goes back;
 * - the core's memory is bounded.
 *
 * It also reports errors that would do harm only with more bad luck: a server.json that lists bytes which are not durable,
 * damage that goes unnoticed, a view that lacks a whole quorum of the last one, and a seal that cuts off a durable event.
 * Invariants 2, 3 and 5, about answers, are in operations.ts; the sixth, convergence, is in cluster.ts.
 */
import { type ParsedLine, parseLine, spans, textOf } from '../../src/core/records/lines.ts'
import { RULES_LOG } from '../../src/protocol/levels.ts'
import { NO_CLUSTER, type Origin, readOrigin } from '../../src/protocol/replica.ts'
import { liveFiles } from '../cluster/disk.ts'
import { append, contents, createFile, durable, linesBetween, type SimFile } from '../cluster/file.ts'
import type { Check } from '../cluster/types.ts'
import { operationOf } from '../weather/keys.ts'
import { notDurable } from './durable.ts'
import { createLevels } from './levels.ts'
import { addedTooMuch, type Kept, keptOf, overgrown } from './memory.ts'
import { createQuorums, onTooFewDisks } from './quorums.ts'
import { createRestarts } from './restarts.ts'
import { createSeals, notFrozen } from './seals.ts'
import { createViews } from './views.ts'

/** The core's memory is checked once in this many steps. */
const LOOK_EVERY = 32

export function createCheck(note: (text: string) => void, failures: string[] = []): Check {
  const truth = new Map<string, SimFile>()
  const lines = new Map<number, ParsedLine>()
  /** Where each line is in its file of `truth`. */
  const places = new Map<number, [log: string, start: number, end: number]>()
  const offsets = new Map<string, number>()
  /** The positions of each origin's events, by seq − 1. */
  const positions = new Map<Origin, number[]>()
  const asked = new Set<string>()
  /** How long files were when a process was killed, per rank and log. */
  const lengths = new Map<string, number>()
  const clocks = new Map<string, number>()
  let quorums = createQuorums()
  const kept = new Map<string, Kept>()
  let steps = 0
  const fail = (what: string): void => {
    note(`FAILED: ${what}`)
    failures.push(what)
  }
  const truthOf = (log: string): SimFile => {
    let file = truth.get(log)
    if (file === undefined) {
      file = createFile()
      truth.set(log, file)
    }
    return file
  }
  const learn = (log: string, bytes: Uint8Array): void => {
    let whole = 0
    for (const [start, end] of spans(bytes)) {
      const line = parseLine(textOf(bytes, start, end), log)
      whole = end
      if (line === null) {
        fail(`${log}: unreadable line`)
        continue
      }
      if (lines.has(line.n)) fail(`position ${line.n} is in two lines (${lines.get(line.n)!.id}, ${line.id})`)
      lines.set(line.n, line)
      places.set(line.n, [log, truthOf(log).length + start, truthOf(log).length + end])
      if (!positions.has(line.origin)) positions.set(line.origin, [])
      positions.get(line.origin)![line.seq - 1] = line.n
      if (!asked.has(operationOf(line.id)) && log !== RULES_LOG)
        fail(`${log} ${line.n}: no client requested ${line.id}`)
    }
    if (whole !== bytes.length) fail(`${log}: a write does not end with a line`)
  }

  /** How many bytes of a log's history come before a live file. */
  const offsetOf = (log: string, { from }: SimFile): number => {
    if (from === 0) return 0
    const key = `${log} ${from}`
    if (!offsets.has(key)) offsets.set(key, linesBetween(contents(truthOf(log)), 0, from).length)
    return offsets.get(key)!
  }
  const copied: Check['copied'] = (rank, log, file) => compare(rank, log, offsetOf(log, file), contents(file))
  const compare = (rank: number, log: string, at: number, bytes: Uint8Array): void => {
    const file = truthOf(log)
    const known = contents(file)
    const overlap = Math.min(known.length - at, bytes.length)
    if (overlap < 0) return fail(`server ${rank} leaves a gap in ${log}`)
    if (Buffer.compare(known.subarray(at, at + overlap), bytes.subarray(0, overlap)) !== 0)
      fail(`server ${rank} writes different bytes than another server, in ${log} at ${at}`)
    if (overlap >= bytes.length) return
    learn(log, bytes.subarray(overlap))
    append(file, bytes.subarray(overlap))
    file.unsynced = []
  }

  const orderedOf = (origin: Origin, position: number): number =>
    (positions.get(origin) ?? []).findLastIndex((n) => n <= position) + 1
  const seals = createSeals(orderedOf)
  let views = createViews(orderedOf)
  const levels = createLevels()
  let identity = NO_CLUSTER
  const takenBack = createRestarts(() => lines.size)

  return {
    failures,
    lines,
    fail,
    identity: () => identity,
    level: levels.level,
    pledged: levels.pledged,
    oldestRelease: levels.oldestRelease,
    bytesOf({ n }) {
      const [log, start, end] = places.get(n)!
      return truthOf(log).buffer.subarray(start, end)
    },
    restored() {
      quorums = createQuorums()
    },
    refounded() {
      quorums = createQuorums()
      views = createViews(orderedOf)
    },
    asked: (id) => asked.add(id),
    loggedError: (rank, text) => fail(`server ${rank} logs an error: ${text}`),
    written: (rank, log, file, bytes) => compare(rank, log, offsetOf(log, file) + file.length, bytes),
    copied,
    stepped(rank, replica, effects) {
      const { instance, clock } = replica
      if (clock < (clocks.get(instance) ?? 0)) fail(`server ${rank}: its Lamport clock went back to ${clock}`)
      clocks.set(instance, clock)
      if (replica.position > 0) identity = replica.cluster
      const broken = quorums.stepped(replica) ?? views.stepped(rank, replica, effects) ?? seals.stepped(replica)
      if (broken !== null) fail(broken)
      const taken =
        notFrozen(replica) ?? notDurable(replica, effects) ?? takenBack(replica, effects) ?? levels.stepped(replica)
      if (taken !== null) fail(`server ${rank} ${taken}`)
      const added = addedTooMuch(replica, kept.get(instance))
      kept.set(instance, keptOf(replica))
      const wrong = added ?? (++steps % LOOK_EVERY === 0 ? overgrown(replica) : null)
      if (wrong !== null) fail(`server ${rank} keeps too much: ${wrong}`)
    },
    stopped(rank, disk, power) {
      for (const [log, file] of disk.files) {
        if (power) lengths.delete(`${rank} ${log}`)
        else lengths.set(`${rank} ${log}`, offsetOf(log, file) + file.length)
      }
    },
    /** A kill never makes a file shorter. A power cut may, but whole lines without a gap remain. */
    restarted(rank, disk, suspect) {
      if (suspect) views.spoiled(rank)
      for (const [log, file] of disk.files) {
        // Recovery may have added lines that the process was killed before writing.
        copied(rank, log, file)
        const before = lengths.get(`${rank} ${log}`) ?? 0
        const length = offsetOf(log, file) + file.length
        if (!suspect && length < before) fail(`server ${rank}: a kill made ${log} shorter (${before} → ${length})`)
      }
    },
    /** Damage to durable bytes must never be mistaken for a write that a power cut tore. */
    recovered(rank, spoiled, damaged) {
      for (const part of ['journal', 'server.json'])
        if (spoiled?.endsWith(` in ${part}`) && damaged !== part)
          fail(`server ${rank} starts from a damaged ${part} as if it were whole (${spoiled})`)
    },
    /** The bytes that server.json lists must be durable: repair relies on them, and the older journal files are deleted next. */
    stated(rank, disk) {
      const { saved } = disk
      const files = liveFiles(disk)
      for (const [log, { length }] of saved?.files ?? []) {
        const there = durable(files.get(log)!)
        if (there < length)
          fail(`server ${rank} lists ${length} bytes of ${log} in its checkpoint, but only ${there} are durable`)
      }
      const forgotten = saved && quorums.forgotten(saved.checkpoint, orderedOf)
      if (forgotten !== null) fail(`server ${rank} has a checkpoint with a wrong count of ordered events: ${forgotten}`)
    },
    told(servers, replica, seq) {
      const wrong = onTooFewDisks(servers, replica, seq) ?? seals.told(replica, seq)
      if (wrong !== null) fail(`server ${replica.rank} reports an event as durable too early: ${wrong}`)
    },
    finish() {
      checkOrder(lines, fail)
      const early = levels.finish(identity, lines)
      if (early !== null) fail(early)
    },
  }
}

function checkOrder(lines: ReadonlyMap<number, ParsedLine>, fail: (what: string) => void): void {
  const seqs = new Map<string, number>()
  let last: ParsedLine | null = null
  for (let n = 1; n <= lines.size; n++) {
    const line = lines.get(n)
    if (line === undefined) return fail(`position ${n} is missing`)
    if (line.seq !== (seqs.get(line.origin) ?? 0) + 1) fail(`${line.origin}: seq ${line.seq} at position ${n}`)
    seqs.set(line.origin, line.seq)
    if (last !== null && !sorted(last, line))
      fail(`position ${n} breaks the total order (${last.clock} ${last.origin}, ${line.clock} ${line.origin})`)
    last = line
  }
}

function sorted(a: ParsedLine, b: ParsedLine): boolean {
  if (a.clock !== b.clock) return a.clock < b.clock
  const from = readOrigin(a.origin)!
  const to = readOrigin(b.origin)!
  return from.rank !== to.rank ? from.rank < to.rank : from.incarnation < to.incarnation
}
