/** Reads messages or plays across pages. A page may have fewer items than were asked for, or none, although more exist. */
import type { Client, Data } from '../../client/client.ts'

export type PageRequest = Data & { limit: number; before?: number; after?: number }
/** `next` continues after these items. `stale` is there only if a page was stale, `floor` if items have expired. */
export type Items = { items: Data[]; next: number | null; stale?: true; floor?: number }

/** Follows `next` until there are `limit` items or no further pages. @returns the items, the oldest first */
export async function readItems(client: Client, service: string, request: PageRequest): Promise<Items> {
  const direction = request.after === undefined ? 'before' : 'after'
  let items: Data[] = []
  let stale = false
  for (let asked: Data = request; ;) {
    const reply = await client.call(service, asked)
    const page = reply.items as Data[]
    const next = typeof reply.next === 'number' ? reply.next : null
    items = direction === 'after' ? [...items, ...page] : [...page, ...items]
    stale ||= reply.stale === true
    const floor = typeof reply.floor === 'number' && { floor: reply.floor }
    if (next === null || items.length >= request.limit) return { items, next, ...(stale && { stale }), ...floor }
    asked = { ...request, [direction]: next, limit: request.limit - items.length }
  }
}
