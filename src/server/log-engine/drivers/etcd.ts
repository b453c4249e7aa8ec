/**
 * The log on etcd, through its JSON gateway. The log is the history of one key: an append is a put, an entry's offset is
 * the key's version, and its cursor is etcd's revision.
 */
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { connectGateway, explain } from './etcd-gateway.ts'
import { entryOf, readRange, readWatched } from './etcd-replies.ts'
import { LOG_NAME, type OpenLog } from './log.ts'

const key = Buffer.from(LOG_NAME).toString('base64')

export const openEtcd: OpenLog = async (reading) => {
  const { from, onEntry, onFailure } = reading
  const post = connectGateway(reading)
  const call = async (path: string, body: object): Promise<string> => text(await post(path, body))

  /** Delivers the key's value at a revision, and all later ones. */
  const readFrom = async (revision: number): Promise<void> => {
    const range = await call('kv/range', { key, revision }).then(readRange, unlessCompacted)
    for (const pair of range?.kvs ?? []) onEntry(entryOf(pair))
    // A watch of a compacted revision fails, and names the oldest revision that there is.
    const start_revision = range === null ? revision : revision + 1
    const input = await post('watch', { create_request: { key, start_revision, fragment: true } })
    for await (const line of createInterface({ input }).on('error', onFailure)) {
      const { result, error } = readWatched(line)
      if (result?.compact_revision !== undefined && range === null) return readFrom(result.compact_revision)
      if (result === undefined || result.canceled)
        throw new Error(explain(error?.message ?? result?.cancel_reason ?? 'it has cancelled the watch'))
      for (const { kv } of result.events ?? []) onEntry(entryOf(kv))
    }
    throw new Error('it has closed the connection')
  }

  const { header } = readRange(await call('kv/range', { key, count_only: true }))
  readFrom(Math.max(1, Math.min(from.cursor, header.revision))).catch(onFailure)
  return {
    append: (record) => void call('kv/put', { key, value: record.toString('base64') }).catch(onFailure),
    trim: (revision) => call('kv/compaction', { revision }).catch(unlessCompacted),
  }
}

function unlessCompacted(error: Error): null {
  if (error.message.includes('has been compacted')) return null
  throw error
}
