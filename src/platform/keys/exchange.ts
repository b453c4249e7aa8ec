/**
 * Brings two lists of keys to the same content. One side asks, and a broker answers. Each sends a page of the entries
 * that have changed since the other last heard from it, so an exchange is small unless something has changed.
 * test/vectors/internal-protocol.md has the fields.
 */
import { randomBytes } from 'node:crypto'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { type Entry, fieldsOf, isKeyName, isRemoved, keyOfFields } from './client-keys.ts'
import type { KeyList } from './list.ts'

/** The service, and the identity of the side that asks. */
export const EXCHANGE_KEYS = '(keys)'

/** A page ends when it has this many bytes of JSON. */
const PAGE_BYTES = 128 * 1024

type Page = { entries: Data[]; upTo: number; hasMore: boolean }

/**
 * A stored key without a version may have been removed without a trace. Only a broker passes it on,
 * because it admitted that key anyway. Any other folder may be an old copy.
 */
function pageOf(list: KeyList, after: number, isBroker: boolean): Page {
  const page: Page = { entries: [], upTo: after, hasMore: false }
  let bytes = 0
  for (const { entry, change } of list.after(after)) {
    if (bytes >= PAGE_BYTES) return { ...page, hasMore: true }
    page.upTo = change
    if (!isBroker && !isRemoved(entry) && entry.version === undefined) continue
    const fields = showEntry(entry)
    page.entries.push(fields)
    bytes += Buffer.byteLength(JSON.stringify(fields))
  }
  return page
}

export const showEntry = (entry: Entry): Data => ({
  key: entry.publicKey.toString('hex'),
  ...fieldsOf(entry),
  removed: isRemoved(entry),
})

export function entryOf(fields: unknown): Entry | null {
  if (!isMap(fields) || typeof fields.key !== 'string' || !/^[0-9a-f]{64}$/.test(fields.key)) return null
  const publicKey = Buffer.from(fields.key, 'hex')
  if (fields.removed !== true) return keyOfFields(fields, publicKey)
  return isKeyName(fields.name) ? { name: fields.name, publicKey, removed: true } : null
}

/** An entry that cannot be read is left out, so that it holds up no removal. */
function mergeAll(list: KeyList, entries: unknown): void {
  for (const entry of Array.isArray(entries) ? entries.map(entryOf) : []) if (entry !== null) list.merge(entry)
}

/** The broker's side. @returns a function that takes the data of a request, and gives that of its reply */
export function answerExchanges(list: KeyList): (request: Data) => Data {
  // The numbers of changes begin again with each run.
  const run = randomBytes(8).toString('hex')
  return (request) => {
    // Whoever asks for the first time gets everything, and must not get a key whose file has just gone.
    if (request.run !== run) list.review()
    mergeAll(list, request.entries)
    const { entries, upTo, hasMore } = pageOf(list, request.run === run ? Number(request.after) || 0 : 0, true)
    return { run, entries, up_to: upTo, more: hasMore }
  }
}

/**
 * The side that asks.
 * @returns a function that resolves when each side has all entries of the other. If `ask` rejects, so does it, and the
 * next call goes on from there.
 */
export function exchangeWith(
  list: KeyList,
  ask: (request: Data) => Promise<Data>,
  isBroker: boolean,
): () => Promise<void> {
  let run: unknown = null
  let heard = 0
  let sent = 0
  return async () => {
    for (let isDone = false; !isDone;) {
      const [from, page] = [sent, pageOf(list, sent, isBroker)]
      const reply = await ask({ run, after: heard, entries: page.entries })
      mergeAll(list, reply.entries)
      // A broker that has restarted may have lost what it could not store.
      const startsOver = reply.run !== run && from > 0
      run = reply.run
      heard = Number(reply.up_to)
      sent = startsOver ? 0 : page.upTo
      isDone = !startsOver && !page.hasMore && reply.more !== true
    }
  }
}
