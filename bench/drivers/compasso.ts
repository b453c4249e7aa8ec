/** The driver for Compasso. It uses the client library of the version that is measured. */

import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { connectSocket } from '../../src/platform/net/libzmq/sockets.ts'
import { encode } from '../../src/protocol/msgpack/codec.ts'
import { makeKey } from '../../test/support/cluster/limited.ts'
import { HeardBack, isWorked, type OpenDriver } from '../driver.ts'
import { connectPython } from '../queues/python.ts'
import { textsOf } from '../texts.ts'
import { type Call, connectJobs, connectPipeline } from './compasso-jobs.ts'
import { publisherOn } from './plain.ts'

/** @param root a compiled checkout of the version */
export type CompassoTarget = {
  root: string
  broker: string
  /** All brokers, for the client of a failover, if a fault can strike the first. */
  brokers?: string[]
  proxy: string
  proxyIn: string
  keysDir: string
  key?: 'limited' | 'full' | undefined
}

/** The most sockets per process; ZeroMQ's default is 1,023. */
const MAX_SOCKETS = 8192
const CHANNELS = 10_000
/** The most bytes of messages in one array. */
const PIECE_BYTES = 256 << 10
const RIGHTS = { send: ['bench', 'jobs'], work: ['jobs'], read: ['bench'], manage: ['jobs'] }
const ALONE = { alone: true }

export const open: OpenDriver<CompassoTarget> = async (target, bytes) => {
  const { root, broker, proxy, proxyIn, keysDir } = target
  const { connect, zeromq } = await load(root)
  zeromq.context.maxSockets = MAX_SOCKETS
  const textOf = textsOf(bytes)
  const user = 'ana'
  const channel = 'bench'
  const addresses = { keysDir, brokerUrls: [broker], proxyOutUrls: [proxy] }
  const key = target.key && makeKey(addresses, `load-${process.pid}`, target.key === 'limited' ? RIGHTS : null)
  const first = connect({ broker: target.brokers ?? broker, key: key && readClusterKey(keysDir).clientCredentials })
  /** Errors are ignored, because another process may have created the channels already. */
  const makeChannels = (names: readonly string[]) =>
    Promise.all(names.map((name) => first.call('channel', { channel: name }).catch(() => {})))
  await first.call('login', { user })
  await makeChannels([channel])

  const listen = async (onText: (text: string) => void): Promise<void> => {
    const subscription = connect({ broker, proxy }).subscribe(channel, { live: true })
    void (async () => {
      for await (const { message } of subscription) onText(String(message))
    })()
    await subscription.ready
  }
  /** Publishes directly to the proxy, in arrays as servers do, so no server is involved. */
  const createRelay = async (): Promise<(i: number) => Promise<void>> => {
    const socket = new zeromq.Publisher({ sendHighWaterMark: 0 })
    // An older version has no keys.
    connectSocket(socket, proxyIn, existsSync(keysDir) ? readClusterKey(keysDir).credentials : undefined)
    const back = new HeardBack()
    await listen((text) => back.hear(text))
    const piece = Math.max(1, Math.floor(PIECE_BYTES / bytes))
    let waiting: { channel: string; message: string }[] = []
    const flush = async (): Promise<void> => {
      const maps = waiting
      waiting = []
      for (let i = 0; i < maps.length; i += piece) await socket.send([channel, encode(maps.slice(i, i + piece))])
    }
    return (i) => {
      if (waiting.push({ channel, message: textOf(i) }) === 1) setImmediate(flush)
      return back.wait(i)
    }
  }

  const callOf = (): Call => connect({ broker, key }).call as Call

  return {
    async connect(operation, concurrency) {
      if (isWorked(operation)) return connectJobs(() => connect({ broker, key }), bytes, operation, concurrency)
      if (operation === 'jobPython') return connectPython('compasso', broker, bytes, concurrency, root)
      if (operation === 'pipeline') return connectPipeline(callOf, bytes)
      if (operation === 'publishQueued') await (first.call as Call)('queue.set', { queue: channel, from: 'last' })
      if (operation === 'publishPlain') {
        const socket = new zeromq.Request()
        socket.connect(broker)
        const publish = publisherOn(socket, user, channel)
        return { publishPlain: (i) => publish(textOf(i)) }
      }
      const client = connect({ broker, key })
      const publishTo = (name: string, i: number) => client.call('publish', { user, channel: name, message: textOf(i) })
      const users = () => client.call('users', {})
      let spreading: Promise<unknown> | null = null
      let relay: ReturnType<typeof createRelay> | null = null
      await client.call('sum', { a: 1, b: 2 })
      return {
        publish: (i) => publishTo(channel, i),
        publishQueued: (i) => publishTo(channel, i),
        async spread(i) {
          spreading ??= makeChannels(Array.from({ length: CHANNELS }, (_, number) => `bench-${number}`))
          await spreading
          return publishTo(`bench-${i % CHANNELS}`, i)
        },
        sum: (i) => client.call('sum', { a: i, b: 2 }),
        sumAlone: (i) => client.call('sum', { a: i, b: 2 }, ALONE),
        users,
        /** Of ten calls, six publish, one sends a message to a user, two read the channel's history, and one lists the users. */
        chat(i) {
          if (i % 10 < 6) return publishTo(channel, i)
          if (i % 10 === 6) return client.call('message', { src: user, dst: user, message: textOf(i) })
          return i % 10 === 9 ? users() : client.call('history', { channel, limit: 20 })
        },
        async relay(i) {
          relay ??= createRelay()
          return (await relay)(i)
        },
      }
    },
    connectWriter: async () => ({ leader: null, write: () => first.call('login', { user }), repeats: true }),
    listen,
  }
}

/** Loads the library of the measured version. Its other modules are private, and may be anywhere. */
async function load(root: string) {
  const library = pathToFileURL(join(root, 'dist/src/client/client.js')).href
  const { connect }: typeof import('../../src/client/client.ts') = await import(library)
  const zeromq: typeof import('zeromq') = createRequire(join(root, 'package.json'))('zeromq')
  return { connect, zeromq }
}
