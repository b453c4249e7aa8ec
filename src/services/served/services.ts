/**
 * The service `services`, which lists the RPC services that users' workers have registered, in pages that are sorted by
 * name. The servers do not see the workers' connections, so they report 0 `workers`. A broker that has workers fills in
 * that number as the reply passes through it.
 */
import { z } from 'zod'
import { LIMITS } from '../../protocol/limits.ts'
import { LIST_SERVED, SERVED_LIMITS, type ServedEntry } from '../../protocol/served.ts'
import { NOTHING, readService } from '../define.ts'
import { optional, optionalText } from '../schema.ts'
import type { ServedState } from './state.ts'

/**
 * A page ends when it has this many characters of JSON, so that it fits into a frame even if each takes several bytes.
 */
const MAX_PAGE_CHARACTERS = 128 * 1024

/**
 * @contract services
 * The services are sorted by name. `workers` counts the connections to the broker that was asked.
 */
export const listServed = readService({
  name: LIST_SERVED,
  summary: 'Lists the services of RPC workers.',
  schema: z.object({
    limit: optional(1, SERVED_LIMITS.names, 'the maximum number of services'),
    after: optionalText(LIMITS.nameLength, 'the services after this name'),
  }),
  largeReplies: true,
  needs: NOTHING,
  read({ limit, after }, { served }: ServedState) {
    const remaining = served.filter(({ name }) => name > (after ?? ''))
    const page: (ServedEntry & { workers: number })[] = []
    let characters = 0
    for (const entry of remaining) {
      if (page.length === limit || characters >= MAX_PAGE_CHARACTERS) break
      page.push({ ...entry, workers: 0 })
      characters += JSON.stringify(entry).length
    }
    return { data: { services: page, next: page.length < remaining.length ? page.at(-1)!.name : null } }
  },
})
