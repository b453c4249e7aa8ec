/** What a server says in its `status` about public files that do not hold, or did not hold, what it wrote. */
import { isMap } from './envelope.ts'

export type FileChange = {
  log: string
  /** `lost`: no running server has a good copy. `repaired` is reported for some minutes after the repair. */
  state: 'repairing' | 'lost' | 'repaired'
  /** What was found. It begins with the name of the file. */
  text: string
}

const isChange = (value: unknown): value is FileChange =>
  isMap(value) &&
  typeof value.log === 'string' &&
  typeof value.text === 'string' &&
  (value.state === 'repairing' || value.state === 'lost' || value.state === 'repaired')

/** Reads the field `changes` of a status. A server that is loading does not send it. */
export const readChanges = (value: unknown): FileChange[] => (Array.isArray(value) ? value.filter(isChange) : [])

export function countByState(changes: readonly FileChange[]): Record<FileChange['state'], number> {
  const counts = { repairing: 0, lost: 0, repaired: 0 }
  for (const { state } of changes) counts[state]++
  return counts
}
