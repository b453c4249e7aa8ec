/**
 * The log on etcd, through its JSON gateway. The log is the history of one key: an append is a put, an entry's offset is
 * the key's version, and its cursor is etcd's revision.
 */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { json, text } from 'node:stream/consumers'
import { StartError } from '../process/start-error.ts'
import { LOG_NAME, type OpenLog } from './log.ts'

/** The gateway writes numbers as text and bytes as base64, and leaves out empty fields. */
type Pair = { version?: string; mod_revision: string; value?: string }
type Range = { header: { revision: string }; kvs?: Pair[] }
type Watched = {
  result?: { events?: { kv: Pair }[]; canceled?: boolean; cancel_reason?: string; compact_revision?: string }
  error?: { message: string }
}

const key = Buffer.from(LOG_NAME).toString('base64')
/** With this header, a node that has no leader says so instead of waiting. */
const headers = { 'grpc-metadata-hasleader': 'true' }

export const openEtcd: OpenLog = async ({ node, from, onEntry, onFailure, signal }) => {
  const agent = new Agent({ keepAlive: true, noDelay: true })
  signal.addEventListener('abort', () => agent.destroy())

  const post = async (path: string, body: object): Promise<IncomingMessage> => {
    signal.throwIfAborted()
    const sent = request({ ...node, path: `/v3/${path}`, method: 'POST', agent, headers })
    sent.on('error', onFailure).end(JSON.stringify(body))
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    if (response.statusCode === 200) return response
    const said = /"message":\s*"([^"]*)"/.exec(await text(response))?.[1]
    throw new Error(explain(said ?? `it answers with HTTP status ${response.statusCode}, so it may not be etcd`))
  }
  const call = async (path: string, body: object): Promise<unknown> => json(await post(path, body))
  const deliver = ({ version, mod_revision, value = '' }: Pair): void => {
    if (version === undefined) throw new StartError(`somebody has deleted its key ${LOG_NAME}, which has ended the log`)
    onEntry({ offset: Number(version), cursor: Number(mod_revision), bytes: Buffer.from(value, 'base64') })
  }

  /** Delivers the key's value at a revision, and all later ones. */
  const readFrom = async (revision: number): Promise<void> => {
    const range = (await call('kv/range', { key, revision }).catch(unlessCompacted)) as Range | null
    for (const pair of range?.kvs ?? []) deliver(pair)
    // A watch of a compacted revision fails, and names the oldest revision that there is.
    const start_revision = range === null ? revision : revision + 1
    const input = await post('watch', { create_request: { key, start_revision, fragment: true } })
    for await (const line of createInterface({ input }).on('error', onFailure)) {
      const { result, error } = JSON.parse(line) as Watched
      if (result?.compact_revision !== undefined && range === null) return readFrom(Number(result.compact_revision))
      if (result === undefined || result.canceled)
        throw new Error(explain(error?.message ?? result?.cancel_reason ?? 'it has cancelled the watch'))
      for (const { kv } of result.events ?? []) deliver(kv)
    }
    throw new Error('it has closed the connection')
  }

  const { header } = (await call('kv/range', { key, count_only: true })) as Range
  readFrom(Math.max(1, Math.min(from.cursor, Number(header.revision)))).catch(onFailure)
  return {
    append: (record) => void call('kv/put', { key, value: record.toString('base64') }).catch(onFailure),
    trim: (revision) => void call('kv/compaction', { revision }).catch(unlessCompacted).catch(onFailure),
  }
}

function unlessCompacted(error: Error): null {
  if (error.message.includes('has been compacted')) return null
  throw error
}

const explain = (said: string): string =>
  said.includes('no leader') ? 'it has no leader, so its cluster may have no quorum' : said
