import { z } from 'zod'
import { LIMITS } from '../../protocol/limits.ts'
import { LIST_SERVED, SERVED_LIMITS, type ServedEntry } from '../../protocol/served.ts'
import { NOTHING, readService } from '../define.ts'
import { optional, optionalText } from '../schema.ts'
import type { ServedState } from './state.ts'

/** A page ends when it has this many characters of JSON, so that it fits into a frame in any language. */
const PAGE_LENGTH = 128 * 1024

/**
 * Lists the recorded names. The servers do not see the workers: a broker that has any fills in `workers`.
 *
 * @contract services
 * The reply has `services`, sorted by name, and `next`. Each service has `name`, `summary`, `schema` and `workers`,
 * which counts the connections to the broker that was asked.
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
    const rest = served.filter(({ name }) => name > (after ?? ''))
    const page: (ServedEntry & { workers: number })[] = []
    let length = 0
    for (const entry of rest) {
      if (page.length === limit || length >= PAGE_LENGTH) break
      page.push({ ...entry, workers: 0 })
      length += JSON.stringify(entry).length
    }
    return { data: { services: page, next: page.length < rest.length ? page.at(-1)!.name : null } }
  },
})
