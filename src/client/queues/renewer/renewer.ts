/**
 * The *lease renewer* is a thread that looks after leases while handlers block the event loop (`thread.ts`). This file
 * starts it, and tells it of each lease and take. All clients of the library share one renewer, which never keeps the
 * process alive, and ends with the last client that has had a worker.
 */
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads'
import { everySecond } from '../../../platform/base/every-second.ts'
import { location } from '../../../platform/base/native.ts'
import { hasOwnCluster } from '../../../platform/net/own-cluster.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { textOf } from '../../error-text.ts'
import type { Warn } from '../../warnings.ts'
import { BEATS, type Connection, type KeptLease, type Message, RELEASES, type ThreadData } from './messages.ts'
import { THREAD_SOURCE } from './source.ts'

export type Renewer = {
  /** Call this when a lease begins, and whenever it has been extended. */
  keep(lease: KeptLease): void
  forget(lease: number): void
  /**
   * Call this before a take is sent.
   * @returns the function to call with the lease that the take has got, which says whether its jobs may begin
   */
  watchTake(id: string, request: Data): (lease: number | null) => boolean
  close(): void
}

type Thread = { port: MessagePort; counters: Int32Array; clients: number; stopBeats(): void }

const NO_THREAD = 'the thread that keeps leases has failed, so a handler that blocks the event loop may lose its job'

let current: Thread | null = null
let lastClient = 0

/** The simulator replaces `open`, because no handler blocks in virtual time. */
export const renewers = { open: openRenewer }

/**
 * @returns null in the cluster's own processes and commands, whose handlers do not block, and if no thread can start
 */
function openRenewer(connection: Connection, warn: Warn): Renewer | null {
  if (hasOwnCluster()) return null
  const onError = (error: unknown): void => warn(NO_THREAD, { why: textOf(error) })
  try {
    current ??= startThread(onError)
  } catch (error) {
    // Node's permission model forbids threads without --allow-worker.
    onError(error)
    return null
  }
  const thread = current
  const client = ++lastClient
  const post = (message: Message): void => thread.port.postMessage(message)
  thread.clients++
  post(['connect', client, connection])
  return {
    keep: (lease) => post(['keep', client, lease, Date.now()]),
    forget: (lease) => post(['forget', client, lease]),
    watchTake(id, request) {
      const releases = Atomics.load(thread.counters, RELEASES)
      post(['take', client, id, request])
      return (lease) => {
        // The renewer counts before it reads its messages. So it sees this message, or this thread sees its count.
        post(['taken', client, id, lease])
        return Atomics.load(thread.counters, RELEASES) === releases
      }
    },
    close() {
      post(['disconnect', client])
      if (--thread.clients > 0) return
      thread.stopBeats()
      current = null
    },
  }
}

function startThread(onError: (error: unknown) => void): Thread {
  const { port1, port2 } = new MessageChannel()
  const counters = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
  const workerData: ThreadData = { port: port2, counters, location }
  // The program's options would load its own modules into the thread too, or make the script an ES module.
  const env = { ...process.env, NODE_OPTIONS: '' }
  const worker = new Worker(THREAD_SOURCE, { eval: true, execArgv: [], env, workerData, transferList: [port2] })
  worker.on('error', onError).unref()
  port1.unref()
  return { port: port1, counters, clients: 0, stopBeats: everySecond(() => void Atomics.add(counters, BEATS, 1)) }
}
