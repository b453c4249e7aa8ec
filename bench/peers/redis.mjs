/** The driver for Redis: a stream. An entry is answered when the master has fsynced it and a replica has received it. */
import { Redis } from 'ioredis'
import { HeardBack } from '../../dist/bench/driver.js'
import { textsOf } from '../../dist/bench/texts.js'

const KEPT = 'kept'
const RELAYED = 'relayed'

/** @type {import('../driver.ts').OpenDriver<{ port: number }>} */
export async function open({ port }, bytes) {
  const textOf = textsOf(bytes)
  const join = (options) => new Redis({ port, host: '127.0.0.1', ...options })
  return {
    async connect() {
      const add = createWriter(join())
      // The README of ioredis advises this option under "Autopipelining".
      const publisher = join({ enableAutoPipelining: true, lazyConnect: true })
      const back = new HeardBack()
      let relaying = null
      return {
        publish: (i) => add(textOf(i)),
        publishPlain: (i) => add(textOf(i)),
        async relay(i) {
          relaying ??= subscribe(join(), RELAYED, (text) => back.hear(text))
          await relaying
          const heard = back.wait(i)
          publisher.publish(RELAYED, textOf(i))
          return heard
        },
      }
    },
    async clear() {
      await join().xtrim(KEPT, 'MAXLEN', 0)
    },
    async listen(onMessage) {
      await subscribe(join(), RELAYED, onMessage)
      void follow(join(), onMessage)
    },
  }
}

/**
 * Sends all entries of one turn of the event loop together, with one WAIT. The README of ioredis advises that under
 * "Pipelining".
 */
function createWriter(redis) {
  let waiting = []
  const send = async () => {
    const batch = waiting
    waiting = []
    const pipeline = redis.pipeline()
    for (const { text } of batch) pipeline.xadd(KEPT, '*', 'text', text)
    pipeline.call('WAIT', 1, 0)
    const failure = await pipeline.exec().then(
      (replies) => replies.find(([error]) => error !== null)?.[0],
      (error) => error,
    )
    for (const { resolve, reject } of batch) failure ? reject(failure) : resolve()
  }
  return (text) =>
    new Promise((resolve, reject) => {
      if (waiting.push({ text, resolve, reject }) === 1) setImmediate(send)
    })
}

async function subscribe(redis, channel, onMessage) {
  redis.on('message', (_, text) => onMessage(text))
  await redis.subscribe(channel)
}

/** Reads the stream as it grows. */
async function follow(redis, onMessage) {
  for (let last = '$'; ;) {
    const [[, entries]] = await redis.xread('COUNT', 1000, 'BLOCK', 0, 'STREAMS', KEPT, last)
    for (const entry of entries) onMessage(entry)
    last = entries.at(-1)[0]
  }
}
