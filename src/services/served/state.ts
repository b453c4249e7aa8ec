/**
 * The part of the replicated state that registers the RPC services which users' own worker programs offer. Each entry
 * has a name, a summary and a JSON Schema. The workers' connections are not in it, because only the broker knows them.
 */
import type { ServedEntry } from '../../protocol/served.ts'

/** The entries are sorted by name. They must stay plain data, because a snapshot stores them as JSON. */
export type ServedState = { served: ServedEntry[] }

export const createServed = (): ServedState => ({ served: [] })

export const findServed = ({ served }: ServedState, name: string): ServedEntry | undefined =>
  served.find((entry) => entry.name === name)
