/**
 * Keeps and names what a start discards at the journal's end (N9 to N12 in salvage/README.md). Each such start leaves a
 * folder `private/damaged-end-<segment>-<position>` with a note and the bytes. Like all that is set aside, it goes with
 * the next erasure, also under an older release.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Restored } from '../../core/replica.ts'
import type { Recovery } from '../../core/restart/recovery.ts'
import { replaceFile, retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { isFull } from '../../platform/disk/full.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { type Discard, type DiscardedWrites, describeDiscard } from '../../protocol/discards.ts'
import { parseJson } from '../../protocol/envelope.ts'
import { isLogName } from '../../protocol/names.ts'
import { readOrigin } from '../../protocol/replica.ts'
import type { CheckedFile } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import { readRangeOfPath } from '../files/lines.ts'
import type { JournalFound } from '../journal/load.ts'
import { eventIn, type IsNew, type TornEnd } from '../journal/torn-end.ts'
import { asideName } from './aside.ts'

const PREFIX = 'damaged-end-'
const NOTE_FILE = 'discard.json'
const JOURNAL_FILE = 'journal-end'
const FORMAT = 1
export const MAX_DISCARDS = 8
/** The bytes that one folder keeps. */
export const MAX_KEPT_BYTES = 16 << 20
export const KEPT_MS = 30 * 86_400_000
const MAX_NAMES = 1000
/** No event is shorter, so a number that claims more events than fit into the bytes is damaged. */
const MIN_EVENT_BYTES = 50

/** The first of these fields in a line, with its value as JSON. */
const NAME = /"(?:queue|channel)":("(?:[^"\\]|\\.){1,1024}")/
const RUN = /\["([^"]+)",(\d+)\]/g

/** The last event of an origin that a starting server has. */
const receivedOf = ({ origins, checkpoint }: Restored, origin: Parameters<IsNew>[0]): number =>
  origins.get(origin)?.receivedSeq ?? checkpoint.ordered[origin] ?? 0

/** An origin that has left the view makes no more events, so those beyond its last one are from an earlier crash. */
export function newEventsOf(restored: Restored): IsNew {
  const view = restored.installed?.view
  const members = new Set(view?.members.map(({ origin }) => origin))
  return (origin, seq) =>
    (members.has(origin) || readOrigin(origin)!.incarnation > (view?.number ?? 0)) && seq > receivedOf(restored, origin)
}

/** Reads what it can of a torn group, or of the end of a log's file. `events` has those with a readable beginning. */
export function readWrites(bytes: Buffer, isNew: IsNew): DiscardedWrites & { events: Parameters<IsNew>[] } {
  const [names, logs] = [new Set<string>(), new Set<string>()]
  const events: Parameters<IsNew>[] = []
  for (const line of bytes.toString().split(/[^ -\uffff]+/)) {
    const event = eventIn(line)
    if (event !== null && !isNew(...event)) continue
    const runs = line.startsWith('{"events":') ? [...line.matchAll(RUN)] : []
    for (const [, log] of runs) if (isLogName(log)) logs.add(log)
    const count = runs.reduce((sum, [, , inRun]) => sum + Number(inRun), 0)
    if (event !== null) events.push([event[0], event[1] + Math.max(0, count - 1)])
    const name = parseJson(NAME.exec(line.split(',"payload":', 1)[0]!)?.[1] ?? '')
    if (typeof name === 'string' && names.size < MAX_NAMES) names.add(name)
  }
  return { names: [...names].sort(), logs: [...logs].sort(), events }
}

type Found = { journal: JournalFound; tornEnd?: TornEnd | null; recovery: Recovery; files: Map<string, CheckedFile> }
type Options = { directory: string; logger: Logger; onFull(): void }

/** Call this before a start changes the journal or truncates a file. It may be repeated. */
export async function keepDiscarded(options: Options, loaded: Found): Promise<void> {
  const { directory, logger, onFull } = options
  await removeOldDiscards(directory)
  const { tornEnd, journal, recovery } = loaded
  const { restored } = recovery
  const isNew = newEventsOf(restored)
  const parts = tornEnd ? [{ file: JOURNAL_FILE, bytes: tornEnd.bytes, ...readWrites(tornEnd.bytes, isNew) }] : []
  // The journal may show no trace of a write of which a public file has lines.
  for (const [log, { sums }] of recovery.hasLaterLines ? loaded.files : []) {
    const path = publicPath(directory, log)
    const bytes = await readRangeOfPath(path, sums.length, (await stat(path)).size)
    const writes = readWrites(bytes, isNew)
    if (writes.events.length > 0) parts.push({ file: asideName(`${log}.jsonl`), bytes, ...writes, logs: [log] })
  }
  if (parts.length === 0) return

  // On a single server, the events that wait for a position come first, and then the discarded ones, in their order.
  const isAlone = restored.known?.quorum === 1
  const waiting = [...restored.origins.values()].reduce((sum, one) => sum + one.receivedSeq - one.orderedSeq, 0)
  const first = restored.checkpoint.position + (isAlone ? waiting : 0) + 1
  const most = parts.reduce((sum, { bytes }) => sum + bytes.length, 0) / MIN_EVENT_BYTES
  const count = parts
    .flatMap(({ events }) => events.map(([origin, seq]) => seq - receivedOf(restored, origin)))
    .reduce((highest, one) => (one <= most ? Math.max(highest, one) : highest), 0)
  const all = (field: keyof DiscardedWrites): string[] => [...new Set(parts.flatMap((part) => part[field]))].sort()
  const last = isAlone && count > 0 ? first + count - 1 : null
  const proof = isAlone && parts.some(({ file }) => file !== JOURNAL_FILE) && { wasStored: true as const }
  const names = all('names').slice(0, MAX_NAMES)
  const note = { time: Date.now(), first, last, isAlone, ...proof, names, logs: all('logs') }
  const folder = join(privateFolder(directory), `${PREFIX}${journal.end?.segment ?? 0}-${first}`)
  logger.warn(describeDiscard({ ...note, folder }))

  if (!existsSync(folder)) await removeOldDiscards(directory, MAX_DISCARDS - 1)
  // The start needs as much space for its checkpoint file, so this wait delays nothing.
  await retryWhenFull(async () => {
    await mkdir(folder, { recursive: true })
    await replaceFile(join(folder, NOTE_FILE), showChecked({ format: FORMAT, ...note }))
  }, onFull)
  let left = MAX_KEPT_BYTES
  for (const { file, bytes } of parts) {
    const kept = bytes.subarray(0, left)
    left -= kept.length
    await replaceFile(join(folder, file), kept).catch(async (error: Error) => {
      if (!isFull(error)) throw error
      await rm(join(folder, `${file}.new`), { force: true })
      logger.warn(`the disk is full, so ${folder} lacks the file ${file}`)
    })
  }
  await syncPath(privateFolder(directory))
}

function foldersIn(directory: string): string[] {
  const path = privateFolder(directory)
  return (existsSync(path) ? readdirSync(path) : []).flatMap((name) =>
    name.startsWith(PREFIX) ? join(path, name) : [],
  )
}

/** The discards of a server's directory, oldest first. A folder whose note cannot be read is left out. */
export function readDiscards(directory: string): Discard[] {
  const read = (folder: string): Discard[] => {
    try {
      const { format, ...note } = readChecked(readFileSync(join(folder, NOTE_FILE), 'utf8')) as Discard & { format: 1 }
      return format === FORMAT ? [{ ...note, folder }] : []
    } catch {
      return []
    }
  }
  return foldersIn(directory)
    .flatMap(read)
    .sort((a, b) => a.time - b.time || a.first - b.first)
}

/**
 * Deletes the discards that have expired, and all but the newest. It goes by the folders, since a note may be damaged.
 */
export async function removeOldDiscards(directory: string, most = MAX_DISCARDS): Promise<void> {
  const folders = foldersIn(directory).map((path) => ({ path, time: statSync(path).mtimeMs }))
  for (const [index, { path, time }] of folders.sort((a, b) => b.time - a.time).entries())
    if (index >= most || Date.now() - time > KEPT_MS) await rm(path, { recursive: true, force: true })
}
