/**
 * Merges all public files of a cluster into one stream, in the order of positions. All copies of a file are prefixes of the
 * longest one, so the longest copy is enough, whichever server has it. Every position is in exactly one file. If the cluster
 * is running, the stream therefore ends before the first position that is not written yet, and is complete up to there.
 */
import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { serversIn } from '../../../platform/files/compare.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { PASSWORDS_LOG } from '../../../protocol/names.ts'
import { Failure } from '../../cluster/failure.ts'

/** The longest copy of a public file. `bytes` is its length when it was found; anything written later is ignored. */
export type LogFile = { log: string; path: string; bytes: number }
/** An event, with the name of the public file that it comes from. */
export type MergedEvent = { n: number; log: string } & Record<string, unknown>

/** Finds the longest copy of every public file; sorted by name. */
export async function longestFiles(dataDir: string): Promise<LogFile[]> {
  const longest = new Map<string, LogFile>()
  for (const server of await serversIn(dataDir)) {
    for (const name of (await readdir(join(dataDir, server))).sort()) {
      if (!name.endsWith('.jsonl') || name.startsWith('journal-')) continue
      const path = join(dataDir, server, name)
      const { size } = await stat(path)
      const log = name.slice(0, -'.jsonl'.length)
      if (size > (longest.get(log)?.bytes ?? -1)) longest.set(log, { log, path, bytes: size })
    }
  }
  return [...longest.values()].sort((a, b) => (a.log < b.log ? -1 : 1))
}

/** The public file of events without effect, such as repeated requests and names that were taken. */
const SKIPPED = 'skipped'

/**
 * Yields the events that had an effect, in order, except those with the hashes of passwords.
 * @param onBytes called with the number of bytes of each piece that was read
 * @throws {Failure} if a file is damaged
 */
export async function* mergedEvents(
  files: readonly LogFile[],
  onBytes: (bytes: number) => void,
): AsyncGenerator<MergedEvent> {
  const sources = files.map((file) => eventsIn(file, onBytes))
  try {
    const heads = await Promise.all(sources.map((source) => source.next()))
    for (let position = 1; ; position++) {
      const index = heads.findIndex(({ done, value }) => done !== true && value.n === position)
      if (index === -1) return
      const event = heads[index]!.value as MergedEvent
      if (![SKIPPED, PASSWORDS_LOG].includes(files[index]!.log)) yield event
      heads[index] = await sources[index]!.next()
    }
  } finally {
    for (const source of sources) void source.return(undefined)
  }
}

async function* eventsIn({ log, path, bytes }: LogFile, onBytes: (bytes: number) => void): AsyncGenerator<MergedEvent> {
  if (bytes === 0) return
  const input = createReadStream(path, { end: bytes - 1, highWaterMark: 256 * 1024 })
  input.on('data', (piece) => onBytes(piece.length))
  let number = 0
  // The number of a line that cannot be read. Only the last line may be incomplete; any other means damage.
  let broken = 0
  for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY })) {
    number++
    if (broken > 0) break
    const event = parse(line)
    if (event === null) broken = number
    else yield withLog(event, log)
  }
  if (broken > 0 && broken < number) throw new Failure(`${path} is damaged at line ${broken} — see npx compasso verify`)
}

/** Adds the file's name after the position. If the event has a field `log`, that one stays. */
const withLog = ({ n, ...rest }: { n: number }, log: string): MergedEvent => ({ n, log, ...rest })

function parse(line: string): ({ n: number } & Record<string, unknown>) | null {
  try {
    const event: unknown = JSON.parse(line)
    return isMap(event) && typeof event.n === 'number' ? { ...event, n: event.n } : null
  } catch {
    return null
  }
}
