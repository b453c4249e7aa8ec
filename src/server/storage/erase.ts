/** The tools `erase` and `erasure`: they find the subject, open its erasure or say what would go, and give receipts. */

import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { findId, NO_OUTCOME } from '../../core/writes/window.ts'
import { sumOf } from '../../platform/metrics/histogram.ts'
import type { Data } from '../../protocol/envelope.ts'
import { describeNamesakes, quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { PREFETCH_VALID_MS } from '../../protocol/prefetch.ts'
import { isCount } from '../../protocol/replica.ts'
import { STORAGE_LIMITS, type Subject } from '../../protocol/storage.ts'
import type { Coverage, EngineName, ErasePreview, ErasureReply, FoundMessage } from '../../protocol/storage-tools.ts'
import { streamKeeps } from '../../protocol/storage-tools.ts'
import type { State } from '../../services/index.ts'
import { ACTORS } from '../../services/index.ts'
import { CATALOG } from '../../services/logs.ts'
import { channelsWith } from '../../services/queues/schedules/state.ts'
import { erase } from '../../services/storage/erase.ts'
import { offsetAfter, type Readable } from '../../store/files/lines.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import { Refused } from '../own-request.ts'
import { LINES_WAIT } from '../visible-files.ts'
import { catchUp, request, type StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'
import { engineOf, reportErasure } from './report.ts'
import { checkFields, readSubject, type ToolCall, wrong } from './requests.ts'
import type { SurveySummary } from './summary.ts'
import { requireOpen, surveyFiles } from './surveys.ts'

const STREAM_KEEPS = refuse('bad_request', streamKeeps('files_only (--files-only)'), 'needs_files_only')

const OF_ENGINE: Readonly<Record<EngineName, string[]>> = {
  builtin: [],
  etcd: ["etcd's own files, until it is defragmented and has replaced its write-ahead log"],
  rabbitmq: ["RabbitMQ's stream, which keeps every event"],
}

function coverageOf({ app, config }: StorageHost): Coverage {
  const ofPlugins = app.pluginLogs?.length ? ['files of plug-ins'] : []
  const always = ['backups', 'exports', 'log output', 'copies that subscribers have made']
  return { notCovered: [...OF_ENGINE[engineOf(config)], ...always, ...ofPlugins], logsTexts: config.logTexts }
}

function receiptOf(host: StorageHost, n: number): ErasureReply | null {
  const { open, receipts } = requireOpen(host).state.storage
  const found = [...receipts, ...open].find((one) => one.n === n)
  return found === undefined ? null : { ...reportErasure(found), ...coverageOf(host) }
}

/** @throws {Refused} */
export async function answerErasure(host: StorageHost, data: Data): Promise<ErasureReply> {
  checkFields('erasure', data, ['erasure'], [])
  const n = data.erasure
  if (!isCount(n)) throw wrong(`erasure must be the number of an erasure, got ${quote(n)}`)
  if (receiptOf(host, n) === null) await catchUp(host)
  const receipt = receiptOf(host, n)
  if (receipt !== null) return receipt
  throw new Refused(refuse('not_found', `there is no erasure ${n}; the last ${STORAGE_LIMITS.receipts} are kept`))
}

/** @throws {Refused} */
export async function answerErase(
  host: StorageHost,
  data: Data,
  { id, signal }: ToolCall,
): Promise<ErasureReply | ErasePreview> {
  const sent = readSubject(data)
  if (engineOf(host.config) === 'rabbitmq' && data.files_only !== true) throw new Refused(STREAM_KEEPS)
  await catchUp(host)
  if (data.preview === true) return preview(host, sent, signal)
  // A repeated request gets the first one's answer, although its subject may be gone by now.
  const isRepeated = findId(requireOpen(host).window, id) !== NO_OUTCOME
  const subject = isRepeated ? sent : await find(host, sent, signal)
  signal.throwIfAborted()
  const { open } = requireOpen(host).state.storage
  const same = isRepeated ? undefined : open.find((one) => one.upTo === 0 && isDeepStrictEqual(one.subject, subject))
  const erasure = same?.n ?? ((await request(host, erase.name, subject, id)).erasure as number)
  if (!isRepeated && same === undefined)
    host.context.logger.tell('info', 'began an erasure', { erasure, kind: subject.kind })
  if (requireOpen(host).state.term.n !== 0) await sleep(PREFETCH_VALID_MS)
  return answerErasure(host, { erasure })
}

async function preview(host: StorageHost, sent: Subject, signal: AbortSignal): Promise<ErasePreview> {
  const { state, snapshots } = requireOpen(host)
  const parts = Object.values(snapshots.archive.manifest?.files ?? {}).flatMap(({ pieces: segments, head }) => [
    ...segments,
    head,
  ])
  const expired = sumOf(parts.map(({ dead }) => dead))
  const { subject, lines, summary } = await search(host, sent, signal)
  const queues = subject.kind === 'channel' ? state.queues.channels.get(subject.channel)?.queues : undefined
  const message = subject.kind === 'message' ? await findMessage(host, subject.message) : null
  return {
    subject: subject.kind === 'message' ? sent : subject,
    ...(message !== null && { found: message.found }),
    lines,
    ...(summary.unclaimed > 0 && { unclaimed: summary.unclaimed }),
    bytes: Math.max(0, summary.freed - expired),
    roomBytes: summary.room,
    freeBytes: await snapshots.free(),
    queues: (queues ?? []).map(({ name }) => name).sort(),
    ...coverageOf(host),
  }
}

const find = async (host: StorageHost, sent: Subject, signal: AbortSignal): Promise<Subject> =>
  (await known(host, sent)) ?? (await search(host, sent, signal)).subject

/** The subject as its event has it, if it is known without a survey that it exists as it is spelt. */
async function known(host: StorageHost, subject: Subject): Promise<Subject | null> {
  const { users, channels, queues } = requireOpen(host).state
  if (subject.kind === 'message') {
    const message = await findMessage(host, subject.message)
    return message === null ? null : { ...subject, request: message.id }
  }
  if (subject.kind === 'user') return users.has(subject.user) ? subject : null
  if (subject.kind === 'schedule') {
    const found = channelsWith(queues.schedules, subject.schedule).filter((one) => one === (subject.channel ?? one))
    if (found.length > 1) throw new Refused(refuse('bad_request', describeNamesakes(subject.schedule, found)))
    return found.length === 1 ? subject : null
  }
  return subject.kind === 'channel' && channels.has(subject.channel) ? subject : null
}

type Message = { id: string; found: FoundMessage }

const findMessage = (host: StorageHost, n: number): Promise<Message | null> =>
  readAgainIfMoved(() => readMessage(requireOpen(host), n))

/** @throws {Refused} if the message may be among lines that are not written yet */
async function readMessage({ snapshots }: OpenDirectory, n: number): Promise<Message | null> {
  const isBehind = CATALOG.messageLogs.some((log) => snapshots.isBehind(log))
  const files = CATALOG.messageLogs.flatMap((log): (Readable | null)[] => [
    ...snapshots.archive.segments(log).filter(({ segment }) => segment.first <= n && n <= segment.last),
    snapshots.readable(log),
  ])
  for (const file of files) {
    const line = await file?.read(await offsetAfter(file, n - 1), await offsetAfter(file, n))
    if (!line?.length) continue
    const { id, time, user, channel, src, dst } = JSON.parse(line.toString())
    return { id, found: { time, user, channel, src, dst } }
  }
  if (isBehind) throw new Refused(LINES_WAIT)
  return null
}

type FoundSubject = { subject: Subject; lines: number; summary: SurveySummary }

/** Counts the lines of a subject. Another spelling is tried only if nothing has the one that was sent. */
async function search(host: StorageHost, sent: Subject, signal: AbortSignal): Promise<FoundSubject> {
  const other = respelt(requireOpen(host).state, sent)
  for (const spelt of isDeepStrictEqual(sent, other) ? [sent] : [sent, other]) {
    const existing = await known(host, spelt)
    if (spelt.kind === 'message' && existing === null) break
    const subject = existing ?? spelt
    const erasures = [{ n: 0, time: 0, kind: subject.kind, subject, upTo: 0 }]
    const summary = await surveyFiles(host, { erasures }, signal)
    const lines = summary.erasures[0]?.[1] ?? 0
    if (existing !== null || lines > 0) return { subject, lines, summary }
  }
  throw new Refused(whyMissing(requireOpen(host).state, other))
}

function respelt(state: State, subject: Subject): Subject {
  if (subject.kind === 'message') return subject
  if (subject.kind === 'schedule') {
    const channel = subject.channel && state.channels.find(subject.channel)
    return { ...subject, schedule: subject.schedule.normalize(), ...(channel && { channel }) }
  }
  if (subject.kind === 'user')
    return { ...subject, user: state.users.find(subject.user) ?? ACTORS.findUser(subject.user, state) }
  return { ...subject, channel: state.channels.find(subject.channel) ?? subject.channel }
}

function whyMissing({ channels }: State, subject: Subject): Refusal {
  if (subject.kind === 'message') return refuse('not_found', `there is no message at position ${subject.message}`)
  if (subject.kind === 'user')
    return refuse('not_found', `there is no user ${quote(subject.user)}, and no line has that name`, 'unknown_user')
  if (subject.kind === 'schedule') {
    const where = subject.channel === undefined ? '' : `in channel ${quote(subject.channel)}, `
    return refuse('not_found', `${where}there is no schedule ${quote(subject.schedule)}, and no line has that name`)
  }
  if (subject.kind === 'channel' || !channels.has(subject.channel))
    return refuse('not_found', `there is no channel ${quote(subject.channel)}`, 'unknown_channel')
  return refuse('not_found', `no message of the channel ${quote(subject.channel)} has the key ${quote(subject.key)}`)
}
