/**
 * Joins a listener to a server as in a node. The two stay separate processes, so that each can be paused or killed
 * alone, and each call crosses over without taking time. That allows every order of events that one thread has.
 */
import type { DirectRequest, DirectServer } from '../../../src/protocol/direct-link.ts'
import { running } from '../../virtual/scheduler.ts'
import type { Server } from './server.ts'

/** For how many ms a request or its answer is held up. After an infinite time, it is lost. */
export type Delays = { request?: number; answer?: number }

/** Call this in the listener's process. @param onRequest sees each request, and may delay it */
export function linkTo({ process, direct }: Server, onRequest: (request: DirectRequest) => Delays): DirectServer {
  const listener = running!
  const watch = <Value>(begin: (tell: (value: Value) => void) => () => void, tell: (value: Value) => void) => {
    let cancel = (): void => {}
    process.after(0, () => {
      cancel = begin((value) => void listener.after(0, () => tell(value)))
    })
    return () => void process.after(0, () => cancel())
  }
  return {
    get isOpen() {
      return direct.isOpen
    },
    submit(requests, onAnswer) {
      const delays = new Map(requests.map((request) => [request, onRequest(request)]))
      const answerLater: typeof onAnswer = (request, answer) => {
        const { answer: backMs = 0 } = delays.get(request)!
        if (Number.isFinite(backMs)) listener.after(backMs, () => onAnswer(request, answer))
      }
      // The requests that are not held up stay together.
      for (const [thereMs, together] of Map.groupBy(requests, (request) => delays.get(request)!.request ?? 0))
        process.after(thereMs, () => direct.submit(together, answerLater))
    },
    watchQueue: (queue, onEnd) => watch((tell) => direct.watchQueue(queue, tell), onEnd),
    watchTerm: (onChange) => watch<void>((tell) => direct.watchTerm(tell), onChange),
  }
}
