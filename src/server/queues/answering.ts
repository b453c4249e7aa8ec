/**
 * What all repliers share. A *replier* turns the answer that a service has given from the state into the reply: it
 * adds what only the files have, or parks a long poll. Reads of the files wait for their turn in a *lane*, which runs a
 * few at a time.
 */
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import type { Park } from '../../protocol/park.ts'
import { findQueue, lacksQueue } from '../../services/queues/fields.ts'
import type { Queue, QueueState } from '../../services/queues/types.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import { createLookups } from '../clients/lookups.ts'
import { answer, answerFound, fits, type ReplyTo } from '../clients/replies.ts'
import { joinResends, type Read } from '../clients/resends.ts'
import { Refused } from '../own-request.ts'
import type { TaskHost } from './tasks.ts'

const BUSY = refuse('unavailable', 'too many requests wait for the files; try again', 'overloaded')
const NO_SPACE = refuse('unavailable', 'the reply to this batch has no space for the jobs; try again')
const UNREADABLE = refuse('unavailable', 'this server cannot read the lines of the jobs; try again')
export const UNCERTAIN = refuse('unavailable', 'it is not certain whether there is such a job; try again', 'uncertain')

/** Turns what a service has answered from the state into the reply. @returns whether it sends the reply itself */
export type Replier<Answer> = (replyTo: ReplyTo, data: Answer, stale: boolean) => boolean

/** A service together with a replier that takes that service's type of answer. */
export type ServiceReplier<Service> = {
  service: Service
  replier: Replier<Service extends { reply?: infer Answer } ? Answer : never>
}

/** The same in a list of different services. TypeScript lets a method take a narrower type than it declares. */
export type AnyServiceReplier = {
  service: { name: string }
  replier(replyTo: ReplyTo, data: Data, stale: boolean): boolean
}

export const replierFor = <Service>(
  service: Service,
  replier: ServiceReplier<Service>['replier'],
): ServiceReplier<Service> => ({ service, replier })

/** Reads a reply from the lines up to the position `upTo`. */
type Work = (upTo: number) => Promise<Data>

/**
 * Answers with what `work` has read.
 * @param stale whether the state may have been behind when the service answered
 * @param park called after the read; if it returns a value, the broker keeps the request as a long poll
 */
type ReplyFromFiles = (replyTo: ReplyTo, stale: boolean, work: Work, park?: () => Park | undefined) => void

export type Answering = {
  /** Uses the common lane. */
  replyFromFiles: ReplyFromFiles
  /**
   * Creates a lane for reads that must neither wait behind those of the common lane, nor delay them.
   * @param options `joinsResends` is whether a request that is sent again shares the read that is under way
   */
  createLane(options?: { joinsResends: boolean }): ReplyFromFiles
  /** Calls `then` when `work` has read the files, or else refuses the request. */
  afterReading(replyTo: ReplyTo, work: Work, then: () => void): Promise<void>
  /** Repeats a write that was answered without an event, so that its id is unused. */
  askAgain(replyTo: ReplyTo, id: string): void
}

export function createAnswering({ position, onError, onRequests }: TaskHost): Answering {
  const readFiles = async (work: Work, upTo: number): Promise<Data> => {
    // The lines of the current step are written first.
    await Promise.resolve()
    return readAgainIfMoved(() => work(upTo))
  }
  const reads = createLookups(readFiles)
  const join = joinResends<Read & { park: Park | undefined }>()

  const replyInLane =
    (lane: typeof reads, joinsResends: boolean): ReplyFromFiles =>
    (replyTo, stale, work, park) => {
      const read = (): ReturnType<typeof join> =>
        lane.ask(work, position()).then(
          (found) => ({ found, stale, park: park?.() }),
          (error: Error) => Promise.reject(stale && error instanceof Refused ? new Refused(UNCERTAIN) : error),
        )
      const reading = joinsResends ? join(replyTo, read) : read()
      reading.then(
        ({ found, ...first }) => {
          if (found !== null && fits(replyTo, found)) return answerFound(replyTo, found, first.stale, first.park)
          // The refusal must not be final, because jobs may have been leased.
          found?.release()
          answer(replyTo, { refusal: found === null ? BUSY : NO_SPACE })
        },
        (error: Error) => {
          if (error instanceof Refused) return answer(replyTo, { refusal: error.refusal })
          onError(error)
          answer(replyTo, { refusal: UNREADABLE })
        },
      )
    }

  const afterReading: Answering['afterReading'] = async (replyTo, work, then) => {
    const found = await reads.ask(work, position()).catch(onError)
    if (!found) return answer(replyTo, { refusal: found === null ? BUSY : UNREADABLE })
    found.release()
    then()
  }

  const askAgain: Answering['askAgain'] = (replyTo, id) => {
    const { requests, caller, scope } = replyTo.batch
    onRequests([
      { ...requests[replyTo.index]!, replyTo, id, scope, stamp: 0, rights: caller?.rights ?? undefined, caller },
    ])
  }
  return {
    replyFromFiles: replyInLane(reads, true),
    createLane: (options) => replyInLane(createLookups(readFiles), options?.joinsResends ?? true),
    afterReading,
    askAgain,
  }
}

/** Makes a replier for a request that names a queue. It refuses the request if that queue has gone meanwhile. */
export const withQueue =
  <Answer>(
    state: QueueState,
    reply: (replyTo: ReplyTo, queue: Queue, data: Answer, stale: boolean) => void,
  ): Replier<Answer> =>
  (replyTo, data, stale) => {
    const queue = findQueue(state, queueNameOf(replyTo))
    if (queue === undefined) answer(replyTo, lacksQueue(queueNameOf(replyTo)))
    else reply(replyTo, queue, data, stale)
    return true
  }

export const fieldsOf = ({ batch, index }: ReplyTo): Data => batch.requests[index]!.data

export const queueNameOf = (replyTo: ReplyTo): string => fieldsOf(replyTo).queue as string

export const waitOf = (replyTo: ReplyTo): number => Number(fieldsOf(replyTo).wait_ms ?? 0)
