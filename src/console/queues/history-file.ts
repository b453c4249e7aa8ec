/** The file of the history, which test/vectors/FORMATS.md describes. No fault of it may harm the console. */
import { constants } from 'node:fs'
import { mkdir, open, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Config } from '../../platform/config/config.ts'
import { maskOf } from '../../store/directory/data-mode.ts'
import { type Frame, WIDTH, withFrame } from './history.ts'

const MAGIC = Buffer.from('compasso queue history 1\n')
const HEAD_BYTES = 24
const ROW_BYTES = 8 + 4 * WIDTH
/** A longer frame is taken for damage. */
const MOST_ROWS = 100_000
/** After this many appended frames, the file is replaced by the merged ones. */
const MOST_APPENDED = 60

export type HistoryFile = {
  /** The frames up to the first damaged one. */
  read(): Promise<Frame[]>
  /** Only one call at a time. @param added the new frame, if nothing else has changed */
  save(frames: readonly Frame[], added?: Frame): Promise<void>
}

function* bytesOf({ from, to, ids, values }: Frame): Generator<Uint8Array> {
  const [head, rows] = [Buffer.alloc(HEAD_BYTES), [new Uint8Array(ids.buffer), new Uint8Array(values.buffer)]]
  head.writeUInt32LE(ids.length, 4)
  head.writeDoubleLE(from, 8)
  head.writeDoubleLE(to, 16)
  head.writeUInt32LE(rows.reduce((sum, part) => (part.length === 0 ? sum : crc32(part, sum)), crc32(head.subarray(4))))
  yield* [head, ...rows]
}

async function* framesIn(path: string): AsyncGenerator<Frame> {
  const file = await open(path)
  try {
    const [magic, head] = [Buffer.alloc(MAGIC.length), Buffer.alloc(HEAD_BYTES)]
    await file.readv([magic])
    if (!magic.equals(MAGIC)) throw new Error('its format is unknown')
    while ((await file.readv([head])).bytesRead > 0) {
      const rows = Math.min(head.readUInt32LE(4), MOST_ROWS)
      const [ids, values] = [new Float64Array(rows), new Float32Array(rows * WIDTH)]
      const frame = { from: head.readDoubleLE(8), to: head.readDoubleLE(16), ids, values }
      const isWhole = (await file.readv([ids, values])).bytesRead === rows * ROW_BYTES
      if (!isWhole || !head.equals(bytesOf(frame).next().value)) throw new Error('it is damaged')
      yield frame
    }
  } finally {
    await file.close()
  }
}

export function openHistoryFile(
  { dataDir, dataMode: mode }: Pick<Config, 'dataDir' | 'dataMode'>,
  warn: (text: string) => void,
): HistoryFile {
  const path = join(dataDir, 'console', 'queues.history')
  const temporary = `${path}.new`
  let appended = MOST_APPENDED
  let hasFailed = false
  const replace = async (frames: readonly Frame[]): Promise<void> => {
    if (frames.length === 0) return rm(path, { force: true })
    await mkdir(dirname(path), 0o777 & ~maskOf(mode)).catch((error) => {
      if (error.code !== 'EEXIST') throw error
    })
    await writeFile(temporary, [MAGIC, ...frames.flatMap((frame) => [...bytesOf(frame)])], { mode, flush: true })
    await rename(temporary, path)
    appended = 0
  }
  return {
    async read() {
      let frames: Frame[] = []
      try {
        for await (const frame of framesIn(path)) frames = withFrame(frames, frame)
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        if (code !== 'ENOENT') warn(`the graphs of queues lack some or all of ${path}: ${message}`)
      }
      return frames
    },
    async save(frames, added) {
      try {
        if (added === undefined) appended = MOST_APPENDED
        if (appended++ >= MOST_APPENDED) await replace(frames)
        else
          await writeFile(path, Buffer.concat([...bytesOf(added!)]), { flag: constants.O_WRONLY | constants.O_APPEND })
        hasFailed = false
      } catch (error) {
        if (!hasFailed) warn(`the graphs of queues will not survive a restart: ${(error as Error).message}`)
        hasFailed = true
        appended = MOST_APPENDED
        await rm(temporary, { force: true }).catch(() => {})
      }
    },
  }
}
