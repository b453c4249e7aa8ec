/** What the page knows of the running cluster, from the stream `/live`. Everything that is kept here has a limit. */
import { batch, signal } from '@preact/signals'
import type { LiveServer, LiveStatus, LiveTrace } from '../../protocol/console/live.ts'
import type { Note } from './score/notes.ts'
import { needsLogin } from './session.tsx'

/** About ten minutes of a quiet process, or ten seconds under load. */
const MAX_NOTES = 20_000
const STATUS_KEPT_MS = 120_000
/** The span of the strip on the first screen. */
export const STRIP_MS = 30_000
/** Bars that are closer together cannot be told apart. */
const BAR_GAP_MS = 20
const BEAT_MS = 250
/** Under load, the time moves with each status, so that both are drawn together. This is for when none comes. */
const BUSY_BEAT_MS = 2000
const BUSY_EVENTS_PER_SECOND = 500
/** A console that hangs leaves its connections open, so the page counts this much silence as a loss. */
const SILENT_MS = 10_000
const RETRY_MS = 1000
/** A page that is hidden for this long disconnects, so that the cluster stops tracing. */
const HIDDEN_MS = 60_000

/** A server wrote positions up to `last`, among them `n` in `log`; or, with `until`, it was too busy to trace everything. */
export type Bar = { at: number; log: string; n: number; last: number } | { at: number; until: number }

export const connection = signal<'connecting' | 'open' | 'lost'>('connecting')
export const status = signal<LiveStatus | null>(null)
/** The statuses of the last two minutes, oldest first. */
export const statuses = signal<readonly LiveStatus[]>([])
/** The console's time, updated a few times per second. Whatever reads `notes` or `bars` reads this to stay current. */
export const now = signal(Date.now())
/** The newest notes of each process, oldest first. */
export const notes = new Map<string, Note[]>()
/** The last half minute of each server. */
export const bars = new Map<string, Bar[]>()

export const isServing = ({ state }: LiveServer): boolean => state === 'installed' || state === 'following'
export const isAnswering = ({ state }: LiveServer): boolean => state !== 'down' && state !== 'unreachable'
/** Whether it is healthy, but has lost too many of the others. */
export const isSurvivor = ({ state }: LiveServer): boolean => state === 'alone' || state === 'minority'

/** Whether the cluster is under load. The page then draws less, because the browser often shares a machine with it. */
export function isBusy(): boolean {
  const [before, last] = statuses.peek().slice(-2)
  if (before === undefined || last === undefined) return false
  const furthest = ({ servers }: LiveStatus): number => Math.max(0, ...servers.map(({ position }) => position ?? 0))
  return (1000 * (furthest(last) - furthest(before))) / (last.at - before.at) > BUSY_EVENTS_PER_SECOND
}

/** How far the console's clock is ahead of the browser's. */
let aheadMs = 0

function takeStatus(next: LiveStatus): void {
  aheadMs = next.at - Date.now()
  // A process that has left the cluster needs no note.
  for (const name of notes.keys()) if (!next.processes.some((process) => process.name === name)) notes.delete(name)
  batch(() => {
    connection.value = 'open'
    status.value = next
    if (isBusy()) now.value = next.at
    statuses.value = [...statuses.value.filter(({ at }) => at > next.at - STATUS_KEPT_MS), next]
  })
}

function takeTrace({ process, batch: { records, skewMs } }: LiveTrace): void {
  const kept = notes.get(process) ?? []
  for (const record of records) kept.push(Object.assign(record, { process, skewMs }))
  notes.set(process, kept.length > MAX_NOTES * 1.2 ? kept.slice(-MAX_NOTES) : kept)
  if (!process.startsWith('server-')) return
  const row = (bars.get(process) ?? []).filter(({ at }) => at > records[0]!.at - STRIP_MS)
  for (const record of records) {
    const bar = row.at(-1)
    if (record.kind === 'counted') row.push({ at: record.at, until: record.until })
    if (record.kind !== 'ordered') continue
    if (bar !== undefined && 'n' in bar && record.at - bar.at < BAR_GAP_MS) bar.last = Math.max(bar.last, record.last)
    else row.push({ at: record.at, log: record.log, n: record.first, last: record.last })
  }
  bars.set(process, row)
}

/** Connects to `/live`, and again whenever the connection is lost. */
export function startLive(): void {
  let source: EventSource | null = null
  let retryAt = 0
  let seenAt = Date.now()
  const disconnect = (state: 'connecting' | 'lost'): void => {
    source?.close()
    source = null
    retryAt = Date.now() + RETRY_MS
    connection.value = state
    // A story must not be put together from notes with a gap between them.
    notes.clear()
  }
  const beat = (): void => {
    const time = Date.now() + aheadMs
    if (!isBusy() || Math.abs(time - now.peek()) >= BUSY_BEAT_MS) now.value = time
    if (!document.hidden) seenAt = Date.now()
    if (needsLogin() || Date.now() - seenAt > HIDDEN_MS) return disconnect('connecting')
    if (connection.peek() === 'open' && now.peek() - status.peek()!.at > SILENT_MS) connection.value = 'lost'
    if (source !== null || Date.now() < retryAt) return
    source = new EventSource('/live')
    source.addEventListener('status', ({ data }) => takeStatus(JSON.parse(data)))
    source.addEventListener('trace', ({ data }) => takeTrace(JSON.parse(data)))
    source.addEventListener('error', () => disconnect('lost'))
  }
  beat()
  setInterval(beat, BEAT_MS)
}
