/** D40: parsing a large file takes seconds, so another thread does it, and this one takes the result in slices. */
import { Worker } from 'node:worker_threads'
import type { Data } from '../../../protocol/envelope.ts'
import { DefinitionsError } from '../definitions/file.ts'
import { nextSlice, noteWork } from '../slices.ts'
import type { Upload } from './upload.ts'
import type { FromUploadThread } from './upload-thread.ts'

const BYTES_PER_STEP = 50

/** A thread may need 20 times its file's size in memory, so they take turns. */
let last: Promise<unknown> = Promise.resolve()

/** @param ended it does not begin if its client has gone  @throws {DefinitionsError} */
export function readLargeUpload(upload: Upload, ended: AbortSignal): Promise<Data> {
  const file = last.then(() => (ended.aborted ? Promise.reject(ended.reason) : askThread(upload))).then(assemble)
  last = file.then(
    () => {},
    () => {},
  )
  return file
}

const askThread = (workerData: Upload): Promise<FromUploadThread> =>
  new Promise((resolve, reject) => {
    // The process's own flags may load modules that are meant for its main thread.
    new Worker(new URL('./upload-thread.js', import.meta.url), { workerData, execArgv: [] })
      .once('message', resolve)
      .once('error', ({ message }) => reject(new Error(`the file cannot be read now: ${message}`)))
  })

async function assemble(answer: FromUploadThread): Promise<Data> {
  if ('problem' in answer) throw new DefinitionsError(answer.problem)
  const file: Record<string, unknown[]> = JSON.parse(answer.frame)
  for (const [section, entries] of answer.pieces) {
    noteWork(entries.length / BYTES_PER_STEP)
    await nextSlice()
    for (const entry of JSON.parse(entries)) file[section]!.push(entry)
  }
  return file
}
