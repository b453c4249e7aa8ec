/**
 * test/runner/job.ts loads this into every test file. If a file hangs, or still runs a minute after its last test, this prints
 * what keeps the process alive. Otherwise the only trace would be "test timed out", up to twenty minutes later.
 */
import { after } from 'node:test'
import { isMainThread } from 'node:worker_threads'

const GRACE_MS = 10_000
const LEFT_OPEN_SECONDS = 60

function say(what) {
  const handles = process._getActiveHandles().map((handle) => {
    const { spawnfile, pid, remoteAddress, remotePort, fd } = handle
    return { kind: handle.constructor.name, spawnfile, pid, remoteAddress, remotePort, fd }
  })
  const resources = process.getActiveResourcesInfo()
  process.stderr.write(`${process.argv[1]} ${what}: ${JSON.stringify({ resources, handles })}\n`)
}

// Worker threads load this file too, but only the main thread of a test file may report.
if (process.env.NODE_TEST_CONTEXT !== undefined && isMainThread) {
  setTimeout(() => say('hangs'), Number(process.env.TEST_LIMIT_MS) - GRACE_MS).unref()
  setTimeout(() => process.exit(1), Number(process.env.TEST_LIMIT_MS) + GRACE_MS).unref()
  after(() => {
    // A later hook may block for long while it removes a folder. That counts as one second.
    let seconds = 0
    const count = () => {
      if (++seconds < LEFT_OPEN_SECONDS) return
      say('left something open')
      process.exit(1)
    }
    setInterval(count, 1000).unref()
  })
}
