/**
 * Q17: events that earlier releases know give a state that those releases can read, and would write alike. The ledgers
 * check what such events do. This checks that the state's bytes have nothing that a later level has added.
 */
import { LEVELS } from '../../src/protocol/levels.ts'
import { encodeQueues } from '../../src/services/queues/snapshot.ts'
import type { Queues } from '../../src/services/queues/types.ts'

/** The head of the state at level 8. The fields have their order, and a list shows the form of its items. */
const HEAD = {
  sizes: { ready: 0, tail: 0, load: 0, entries: 0, dedupe: 0 },
  channels: [{ name: '', tail: [{ n: 0, bytes: 0, time: 0, key: 0, due: 0 }], tailAfter: 0 }],
  queues: [
    {
      name: '',
      channel: '',
      settings: { lease_ms: 0, attempts: 0, backoff_ms: 0, serial: false, limit: 0, paused: false },
      counts: {
        since: 0,
        loaded: 0,
        unloaded: 0,
        done: 0,
        failed: 0,
        dropped: 0,
        appetite: 0,
        stirredAt: 0,
        stirredBy: 0,
        loadedBy: 0,
      },
      workers: [['', 0]],
      leases: [[0, 0, '']],
      jobs: 0,
    },
  ],
}
/** A job has so many numbers. One of them is its place, of which there are so many. */
const [JOB_NUMBERS, PLACE_AT, PLACES] = [10, 5, 8]

/** @returns the path of the first part that has another form, or null */
function differenceOf(value: unknown, form: unknown, path: string): string | null {
  if (typeof form !== 'object') return typeof value === typeof form ? null : path
  const [parts, forms] = [Object.entries(value ?? {}), form as Record<string, unknown>]
  const isList = Array.isArray(form) && form.length === 1
  if (!isList && `${parts.map(([key]) => key)}` !== `${Object.keys(forms)}`) return path
  for (const [key, part] of parts) {
    const found = differenceOf(part, forms[isList ? 0 : key], `${path}.${key}`)
    if (found !== null) return found
  }
  return null
}

/** @returns the part of the state that an earlier release would write otherwise, or null */
export function findUnreleased(queues: Queues, level: number): string | null {
  const [head, jobs] = encodeQueues(queues)
  const numbers = new Float64Array(jobs!.buffer)
  if (numbers.length !== queues.entries * JOB_NUMBERS) return 'the numbers of the jobs'
  if (numbers.some((number, at) => at % JOB_NUMBERS === PLACE_AT && number >= PLACES)) return "a job's place"
  // From level 18 on, open jobs keep their names (Q99), which takes these two fields and no others.
  const withoutNames = (key: string, value: unknown): unknown =>
    level >= LEVELS.records && (key === 'tags' || key === 'namesCheckedUpTo') ? undefined : value
  return differenceOf(JSON.parse(`${Buffer.from(head!)}`, withoutNames), HEAD, 'head')
}
