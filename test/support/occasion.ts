/** What the core passes to a service beside a request or a body, for tests that call a service themselves. */
import type { Origin } from '../../src/protocol/replica.ts'

export const OCCASION = { id: 'a', now: 0 }
export const PLACED = { n: 1, origin: 'server-1@1' as Origin }
