/** run.ts loads this into the process of every test file. It notes how long the file took. */
import { appendFileSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'

const { TEST_TIMES } = process.env
const path = process.argv[1]

if (TEST_TIMES !== undefined && isMainThread)
  process.on('exit', () => appendFileSync(TEST_TIMES, `${JSON.stringify([path, performance.now()])}\n`))
