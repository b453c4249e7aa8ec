/**
 * Answers requests that arrive on the servers' own port: from tools, from programs in other languages, and from servers
 * that repair their files.
 */

import type { CapUse } from '../../protocol/caps.ts'
import type { FileChange } from '../../protocol/changes.ts'
import type { DiskStatus } from '../../protocol/disk.ts'
import { type Data, errorReply, type Request, readBody, replyEnvelope } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { decodeRequest, encode } from '../../protocol/msgpack/codec.ts'
import type { RefStatus, ServerStatus } from '../../protocol/status.ts'
import type { SnapshotReport } from '../../protocol/storage-tools.ts'
import type { Readable } from '../../store/files/lines.ts'
import type { ServerContext } from '../context.ts'
import type { ClusterTime } from '../time.ts'
import type { VisibleFiles } from '../visible-files.ts'

/** The part of a server that answers: the engine, or a stand-in while the server is still loading. */
export type Tools = {
  status(): ServerStatus
  /** What ref would answer to `status`, as far as this server knows. Only an engine knows that. */
  roster?(): RefStatus
  /** The readable part of a public file; null if there is no such file. */
  readable(log: string): Readable | null
  /** What readers may see of the files. Only an engine that has its state knows that. */
  visibleFiles?(): VisibleFiles | null
}

export type FileService = (data: Data) => Promise<Data | Refusal>
type FileServices = Record<'file' | 'line' | 'lines' | 'checksums', FileService> & {
  changes(): FileChange[]
  caps?(): CapUse[]
  presentWorkersOf?(queue: string): string[]
  /** Checks the public files now; see `Guard`. */
  look(limitMs: number): Promise<void> | undefined
  /** Null until the engine runs. */
  storage(): StorageTools | null
  disks: { status(): DiskStatus; answer(data: Data): Data | Refusal }
}

export type StorageTools = {
  /** Answers one of the requests of protocol/storage-tools.ts. Never rejects. */
  answer(request: Request): Promise<Data | Refusal>
  base(): SnapshotReport | null
  /** A backup is reading, so its files should stay. */
  noteBackup(): void
}

const ABOUT_STORAGE = ['backup', 'base', 'damage', 'erase', 'erasure', 'inventory', 'keep', 'storage', 'time']
const OTHERS = ['checksums', 'clock', 'disk', 'election', 'file', 'line', 'lines', 'list', 'roster', 'status']

export const LOADING = refuse('unavailable', 'this server is still loading its files; ask another one')

/** How long `status` with `look` waits for the check of the files. */
const LOOK_MS = 500
/** `status` names the waiting workers of at most this many queues, which the console shows at once. */
const MAX_QUEUES = 100

/** Answers a request. Never rejects. */
export async function answerTool(
  context: ServerContext,
  body: Buffer,
  tools: Tools,
  files: FileServices,
): Promise<Uint8Array> {
  const { clock, time, messages } = context
  let value: unknown
  try {
    value = decodeRequest(body)
  } catch (error) {
    return encode(replyEnvelope('', null, stamped(refuse('bad_request', (error as Error).message), context)))
  }
  const { requests, batch } = readBody(value)
  const carried = Math.max(...requests.map(({ clock }) => clock))
  clock.mergeClient(carried)
  messages?.received('tool>server', body, carried, clock.now)
  const replies = []
  for (const request of requests) {
    const answered = request.wrong ?? (await answer(request, tools, files, batch, time))
    replies.push(replyEnvelope(request.service, request.id, stamped(answered, context)))
  }
  const reply = encode(batch ? replies : replies[0])
  messages?.sent('server>tool', reply, clock.now)
  return reply
}

function stamped(answered: Data | Refusal, context: ServerContext): Data {
  const timestamp = context.time.now()
  const clock = context.clock.tick()
  return 'code' in answered ? errorReply(answered as Refusal, timestamp, clock) : { ...answered, timestamp, clock }
}

/** Finds the answer to one request. The reply to a batch must fit into one frame, so it has no bytes of files. */
async function answer(
  request: Request,
  tools: Tools,
  files: FileServices,
  batch: boolean,
  time: ClusterTime,
): Promise<Data | Refusal> {
  const { service, data } = request
  if (service === 'status') {
    if (data.look === true && !batch) await files.look(LOOK_MS)
    const base = files.storage()?.base()
    const caps = data.caps === true && !batch && files.caps?.()
    const queues = Array.isArray(data.workers_of) && !batch ? data.workers_of.slice(0, MAX_QUEUES) : null
    const presentWorkers = queues?.map((queue) => (typeof queue === 'string' && files.presentWorkersOf?.(queue)) || [])
    return {
      ...tools.status(),
      ...files.disks.status(),
      ...(base && { base }),
      ...(caps && { caps }),
      ...(presentWorkers && { presentWorkers }),
      changes: files.changes(),
    }
  }
  if (service === 'disk') return files.disks.answer(data)
  if (service === 'roster' || service === 'list') {
    const roster = tools.roster?.()
    if (roster === undefined) return LOADING
    return service === 'list' ? { list: roster.servers } : roster
  }
  const isAboutFiles = service === 'file' || service === 'line' || service === 'lines' || service === 'checksums'
  const isAboutStorage = ABOUT_STORAGE.includes(service)
  if (batch && (isAboutFiles || isAboutStorage)) return refuse('bad_request', `${service} must not be in a batch`)
  if (service === 'file' && data.backup === true) files.storage()?.noteBackup()
  if (isAboutFiles) return files[service](data)
  if (isAboutStorage) return files.storage()?.answer(request) ?? LOADING
  // The services `clock` and `election` of the course's protocol, for servers in other languages.
  if (service === 'clock') return { time: time.now() }
  if (service === 'election') return { election: 'OK' }
  const known = [...ABOUT_STORAGE, ...OTHERS].sort().join(', ')
  return refuse('unknown_service', `unknown service ${quote(service)}; there are ${known}`)
}
