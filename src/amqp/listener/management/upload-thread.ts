/** The thread of large-upload.ts. It reads one file, and cuts it into texts that can each be parsed in one step. */
import { parentPort, workerData } from 'node:worker_threads'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { DefinitionsError } from '../definitions/file.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { listOf, readUpload, type Upload } from './upload.ts'

/** `frame` is the file with empty lists, and each piece is a part of one list. All are JSON. */
export type FromUploadThread = { frame: string; pieces: [section: string, entries: string][] } | { problem: string }

const MOST = LISTENER_LIMITS.management.entryBytes

function jsonOf(value: unknown, what: () => string): string {
  const json = JSON.stringify(value)
  if (Buffer.byteLength(json) > MOST) throw new DefinitionsError(`${what()} may have at most ${MOST} bytes`)
  return json
}

function cut(file: Data): FromUploadThread {
  const members = Object.entries(file)
  const emptied = members.map(([name, value]) => [name, Array.isArray(value) ? [] : value])
  const frame = jsonOf(Object.fromEntries(emptied), () => 'the fields beside the lists')
  const pieces: [string, string][] = []
  for (const [section, value] of members) {
    const list = listOf(value)
    for (let at = 0; at < list.length;) {
      let entries = ''
      for (; at < list.length && entries.length < MOST; at++)
        entries += `,${jsonOf(list[at], () => `entry ${at} of ${quote(section)}`)}`
      pieces.push([section, `[${entries.slice(1)}]`])
    }
  }
  return { frame, pieces }
}

const { body, contentType } = workerData as Upload
const answer = await readUpload({ body: Buffer.from(body.buffer, body.byteOffset, body.length), contentType })
  .then(cut)
  .catch((error) => (error instanceof DefinitionsError ? { problem: error.message } : Promise.reject(error)))
parentPort!.postMessage(answer satisfies FromUploadThread)
