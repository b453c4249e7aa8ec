/**
 * Workers of queues or workflows that print each payload. The job "blocks" blocks the thread until a byte is typed.
 * The job "ends first" does so as soon as its finish is sent.
 */
import { readSync, writeSync } from 'node:fs'
import { connect } from '../../../src/client/client.ts'

const [broker, kind, queues] = process.argv.slice(2)
const client = connect({ broker: broker! })
process.on('SIGTERM', client.close)

function handle(payload: unknown): unknown {
  writeSync(1, `${payload}\n`)
  if (payload === 'blocks') readSync(0, Buffer.alloc(1))
  // The worker makes the request in the next turn of the event loop, and sends it in the turn after that.
  if (payload === 'ends first') setImmediate(setImmediate, setImmediate, () => handle('blocks'))
  return payload
}

for (const name of queues!.split(','))
  if (kind === 'queue') client.work(name, ({ payload }) => handle(payload))
  else client.workflow(name).work((job) => job.run('handle', () => handle(job.payload)))
