/**
 * Finds out when a live subscription has become active, which ZeroMQ itself does not report. The client asks by
 * subscribing to a unique *welcome topic*. The proxy (which passes publications from servers to subscribers) answers
 * with a publication on that topic, once the servers know all earlier subscriptions of that connection. Only one such
 * question is open at a time, and its answer confirms all subscriptions before it, however many there are.
 */
import { randomBytes } from 'node:crypto'
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { SocketKinds } from '../../platform/net/libzmq/sockets.ts'
import { WELCOME_TOPIC } from '../../protocol/welcome.ts'

/** The wait for an answer before the question is asked again. It doubles each time. */
const ASK_AGAIN_MS = 1000
const ASK_AGAIN_MAX_MS = 30_000

export type Confirmations = {
  /** Resolves when all subscriptions made so far are active, or when the signal is aborted. */
  confirm(signal: AbortSignal): Promise<void>
  /** Call this with the topic of each publication that may be an answer. */
  onPublication(topic: string): void
}

/** @param closed aborted when the socket is closed */
export function createConfirmations(socket: SocketKinds['sub'], closed: AbortSignal): Confirmations {
  const prefix = `${WELCOME_TOPIC}/${randomBytes(8).toString('hex')}.`
  let questionCount = 0
  let openQuestion: { topic: string; answered(): void } | null = null
  /** The callbacks of the `confirm` calls that wait for the next question. */
  let waitingForNext = new Set<() => void>()
  let isAsking = false

  /** Asks until there is an answer, or nobody waits for one. */
  async function ask(waiting: ReadonlySet<unknown>): Promise<void> {
    let isAnswered = false
    for (let ms = ASK_AGAIN_MS; !isAnswered && waiting.size > 0; ms = Math.min(2 * ms, ASK_AGAIN_MAX_MS)) {
      if (closed.aborted) return
      const topic = `${prefix}${++questionCount}`
      await pause(ms, closed, (release) => {
        const answered = (): void => {
          isAnswered = true
          release()
        }
        openQuestion = { topic, answered }
        socket.subscribe(topic)
      })
      openQuestion = null
      if (!closed.aborted) socket.unsubscribe(topic)
    }
  }

  async function askForAll(): Promise<void> {
    while (waitingForNext.size > 0) {
      const waiting = waitingForNext
      waitingForNext = new Set()
      // On a new connection, ZeroMQ repeats all subscriptions in an order of its own, so the first question may
      // overtake some of them. The second question comes after them all.
      await ask(waiting)
      await ask(waiting)
      for (const done of waiting) done()
    }
    isAsking = false
  }

  return {
    confirm: (signal) =>
      new Promise((resolve) => {
        const waiting = waitingForNext
        let forget = (): void => {}
        const done = (): void => {
          waiting.delete(done)
          forget()
          resolve()
        }
        waiting.add(done)
        forget = onAbort(signal, done)
        if (isAsking) return
        isAsking = true
        queueMicrotask(askForAll)
      }),
    onPublication(topic) {
      if (topic === openQuestion?.topic) openQuestion.answered()
    },
  }
}
