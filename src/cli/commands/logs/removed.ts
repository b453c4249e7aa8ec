/**
 * Finds the lines that are still in the files, but that no reader may get: they have expired, or an erasure names them.
 * A compaction removes them later, which never happens while the cluster is stopped.
 */

import { textOf } from '../../../core/records/lines.ts'
import { BlockSums, type Checksummed } from '../../../core/records/sums.ts'
import { WINDOW_POSITIONS } from '../../../core/writes/window.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Loss } from '../../../protocol/losses.ts'
import type { Application } from '../../../protocol/service.ts'
import { CUTS_LOG, type Erasure, type Subject } from '../../../protocol/storage.ts'
import { Authors } from '../../../store/compaction/authors.ts'
import { ownLogs } from '../../../store/compaction/build.ts'
import { Erasing, withLosses } from '../../../store/compaction/erasing.ts'
import { ALL } from '../../../store/compaction/expiry.ts'
import { recordsIn } from '../../../store/compaction/lineage-files.ts'
import { Lineages } from '../../../store/compaction/lineages.ts'
import { archivedOf, stateFileName } from '../../../store/compaction/manifest.ts'
import { QueueSpans } from '../../../store/compaction/queue-spans.ts'
import { readStateFile } from '../../../store/compaction/state-file.ts'
import { readFromGoodCopies } from '../../../store/files/server-folders.ts'
import { linesIn, parseEvent } from './lines.ts'
import { copiesOf, Damage, type Longest } from './longest.ts'

/**
 * It must be asked about all lines, in the order of their positions.
 * @returns the line without its erased jobs; null if nothing of it is left
 */
export type Remainder = (log: string, event: Data & { n: number }, text: string) => string | null

export async function findRemoved(longest: Longest): Promise<Remainder> {
  const { manifest, files } = longest
  if (manifest === null && !files.some(({ log }) => log === CUTS_LOG)) return (_, __, text) => text
  const app = (await import('../../../services/index.ts')).createApplication()
  const { catalog } = app
  const erasures = await openErasures(app, longest)
  const floors = new Map(ownLogs(app).map((log) => [log, new Map(archivedOf(manifest, log).floors)]))
  const authors = new Authors(manifest)
  const lineages = new Lineages(catalog, manifest)
  // A later line may make a queue of any channel.
  const jobs: Parameters<typeof withLosses>[0] = {
    hasQueues: () => true,
    mayHaveWritten: (user, channel, n) => authors.mayHaveWritten(user, channel, n),
    shared: manifest?.shared ?? [],
    isUnknown: (channel, n) =>
      n <= (floors.get(catalog.publications)!.get(channel) ?? 0) && !lineages.isPlain(channel, n),
  }
  const erasing =
    erasures.length === 0
      ? null
      : new Erasing(catalog, erasures, withLosses(jobs, catalog, ...(await lossesOf(app, longest))), true)
  for (const file of erasing === null ? [] : (manifest?.lineageFiles ?? [])) {
    const bytes = await readWhole(longest, file.name, file)
    if (bytes === null) throw new Damage(`archive/${file.name} is missing or damaged on every server`)
    for (const record of recordsIn(bytes)) erasing!.note(record)
  }
  const spans = new QueueSpans(catalog.jobs, manifest?.queues ?? [])
  return (log, fields, text) => {
    const own = floors.get(log)
    if (own === undefined) return text
    const { n } = fields
    const blob = Buffer.from(erasing === null ? '' : `${text}\n`)
    const line = { n, log, fields, time: Number(fields.time), blob, start: 0, end: blob.length }
    if (log === catalog.jobs.log && n > (manifest?.position ?? 0)) spans.note(line)
    const owner =
      log === catalog.jobs.log ? spans.channelOf(line) : log === catalog.publications ? String(fields.channel) : ALL
    if (erasing?.find(log, line, owner) !== undefined || n <= Math.max(own.get(owner) ?? 0, own.get(ALL) ?? 0))
      return null
    const kept = erasing?.trim(line, owner)
    return kept?.trimmed === undefined ? text : textOf(kept.blob, kept.start, kept.end - 1)
  }
}

/** The line of an erasure goes with the lines that it names. If that takes several compactions, it may go first. */
async function openErasures(app: Application, longest: Longest): Promise<Erasure[]> {
  const open = new Map((await unfinished(app, longest)).map((erasure) => [erasure.n, erasure]))
  const file = longest.files.find(({ log }) => log === CUTS_LOG)
  for await (const lines of file === undefined ? [] : linesIn(file, () => {}))
    for (const { n, text } of lines) {
      const event = parseEvent(text)
      if (event?.op === 'erase' && !open.has(n)) {
        const subject = event as unknown as Subject
        open.set(n, {
          n,
          time: Number(event.time),
          kind: subject.kind,
          subject,
          upTo: 0,
          ...('own' in subject && { byUser: true }),
        })
      }
      for (const erasure of event?.op === 'cut' ? open.values() : [])
        if (erasure.upTo === 0 && erasure.n <= Number(event!.known)) erasure.upTo = n
    }
  return [...open.values()]
}

/** The erasures on which the snapshot's compaction has worked without finishing them. */
async function unfinished(app: Application, longest: Longest): Promise<Erasure[]> {
  const { manifest } = longest
  if (manifest === null || manifest.isErased || manifest.erasures.length === 0) return []
  const state = await stateOf(app, longest)
  if (state === null) throw new Damage(`archive/${stateFileName(manifest.cut)} is missing or damaged on every server`)
  return app.compactable!.storage(state).open
}

/** K32: the losses up to the snapshot, and the positions at which those of its queues were made that still exist. */
async function lossesOf(
  app: Application,
  longest: Longest,
): Promise<[Pick<Loss, 'n' | 'gaps'>[], Map<unknown, number>]> {
  const [{ manifest, files }, { jobs }] = [longest, app.catalog]
  if (manifest === null) return [[], new Map()]
  const state = await stateOf(app, longest)
  // The state records a loss only after the position of its snapshot.
  const own = { n: manifest.position, gaps: manifest.loss?.gaps ?? [] }
  if (state === null) return [[own], new Map()]
  const losses = [...(app.compactable!.storage(state).losses ?? []), own]
  const madeAt = new Map<unknown, number>(app.compactable!.queues(state).map(([queue, , since]) => [queue, since]))
  const hasLostLines = losses.some(({ gaps }) => gaps.some(({ log }) => log === jobs.log))
  const file = hasLostLines ? files.find(({ log }) => log === jobs.log) : undefined
  for await (const lines of file === undefined ? [] : linesIn(file, () => {}))
    for (const { n, text } of lines) {
      const event = n > manifest.position ? parseEvent(text) : null
      if (event !== null && jobs.deletesQueue(event)) madeAt.delete(event[jobs.queue])
    }
  return [losses, madeAt]
}

/** The state of the snapshot; null if no server has its file whole. */
async function stateOf(app: Application, longest: Longest): Promise<unknown> {
  const { snapshot, cut } = longest.manifest!
  const bytes = await readWhole(longest, stateFileName(cut), snapshot)
  return bytes && readStateFile(app, bytes, WINDOW_POSITIONS).state
}

/** A file of the archive; null if no server has it whole. */
async function readWhole({ folders }: Longest, name: string, stated: Checksummed): Promise<Buffer | null> {
  const read = await readFromGoodCopies(copiesOf(folders, name), BlockSums.from(stated).snapshot(), 0, stated.bytes)
  return read?.bytes ?? null
}
