/** Reads a server's lines by position, so a compaction between two reads changes nothing for the reader. */
import { z } from 'zod'
import { ask } from '../../../platform/net/ask.ts'
import type { KeptLines } from '../../../store/files/kept-lines.ts'
import { at } from '../../watch/servers.ts'

/** The peer service `lines`. `erased` is the position of the newest erasure. @throws {AskError} */
export type ReadLines = (log: string, after: number, to: number) => Promise<KeptLines & { erased: number }>

const LINES = z.object({
  bytes: z.instanceof(Uint8Array).transform((bytes) => Buffer.from(bytes)),
  next: z.number().nullable(),
  reached: z.number(),
  erased: z.number(),
})

export const linesOf =
  (peer: string): ReadLines =>
  async (log, after, to) =>
    LINES.parse(await ask(at(peer), 'lines', { log, after, to }))
