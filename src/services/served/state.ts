import type { ServedEntry } from '../../protocol/served.ts'

/** The recorded names of workers, sorted. This is plain data, which JSON can hold. */
export type ServedState = { served: ServedEntry[] }

export const createServed = (): ServedState => ({ served: [] })

export const findServed = ({ served }: ServedState, name: string): ServedEntry | undefined =>
  served.find((entry) => entry.name === name)
