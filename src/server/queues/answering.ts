/** What all completers share: they wait for their share of the files, and then send the reply. */
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import type { Park } from '../../protocol/park.ts'
import { groupDead, searchJobs } from '../../services/queues/reads/reads.ts'
import { take } from '../../services/queues/take.ts'
import { waitForSteps } from '../../services/queues/workflows/wait.ts'
import type { ServiceTypes } from '../../services/types.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import { createLookups } from '../clients/lookups.ts'
import { answer, answerFound, fits, type ReplyTo } from '../clients/replies.ts'
import { joinResends, type Read } from '../clients/resends.ts'
import { Refused } from '../own-request.ts'
import type { QueueHost } from './loader.ts'

const BUSY = refuse('unavailable', 'too many requests wait for the files; try again', 'overloaded')
const NO_ROOM = refuse('unavailable', 'the reply to this batch has no room for the jobs; try again')
const UNREADABLE = refuse('unavailable', 'this server cannot read the lines of the jobs; try again')
export const UNCERTAIN = refuse('unavailable', 'it is not certain whether there is such a job; try again', 'uncertain')

/** Turns what a service has answered from the state into the reply. @returns whether it sends the reply itself */
export type Completer<Answer> = (replyTo: ReplyTo, data: Answer, stale: boolean) => boolean

/** The compiler checks each completer against the answer of its service. */
export type Completers = { [Service in keyof ServiceTypes]?: Completer<ServiceTypes[Service]['reply']> }

type Work = (upTo: number) => Promise<Data>

export type Answering = {
  /** Answers with what `work` has read. `park` is asked afterwards. */
  complete(replyTo: ReplyTo, stale: boolean, work: Work, park?: () => Park | undefined): void
  /** Calls `then` when `work` has read the files, or else refuses the request. */
  lookUp(replyTo: ReplyTo, work: Work, then: () => void): Promise<void>
}

export function createAnswering({ position, onError }: QueueHost): Answering {
  const look = async (complete: Work, upTo: number): Promise<Data> => {
    // The lines of the current step are written first.
    await Promise.resolve()
    return readAgainIfMoved(() => complete(upTo))
  }
  // Takes and parents must not wait behind the reads of those who wait for their jobs, and none waits behind an
  // operator.
  const reads = createLookups(look)
  const scans = createLookups(look)
  const lookupsOf = new Map<string, typeof reads>([
    [take.name, createLookups(look)],
    [waitForSteps.name, createLookups(look)],
    [searchJobs.name, scans],
    [groupDead.name, scans],
  ])
  const join = joinResends<Read & { park: Park | undefined }>()

  const complete: Answering['complete'] = (replyTo, stale, work, park) => {
    const { service } = replyTo.batch.requests[replyTo.index]!
    const read = (): ReturnType<typeof join> =>
      (lookupsOf.get(service) ?? reads).ask(work, position()).then(
        (found) => ({ found, stale, park: park?.() }),
        (error: Error) => Promise.reject(stale && error instanceof Refused ? new Refused(UNCERTAIN) : error),
      )
    // A repeated take may have lost jobs meanwhile.
    const reading = service === take.name ? read() : join(replyTo, read)
    reading.then(
      ({ found, ...first }) => {
        if (found !== null && fits(replyTo, found)) return answerFound(replyTo, found, first.stale, first.park)
        // The refusal must not be final, because jobs may have been leased.
        found?.release()
        answer(replyTo, { refusal: found === null ? BUSY : NO_ROOM })
      },
      (error: Error) => {
        if (error instanceof Refused) return answer(replyTo, { refusal: error.refusal })
        onError(error)
        answer(replyTo, { refusal: UNREADABLE })
      },
    )
  }

  const lookUp: Answering['lookUp'] = async (replyTo, work, then) => {
    const found = await reads.ask(work, position()).catch(onError)
    if (!found) return answer(replyTo, { refusal: found === null ? BUSY : UNREADABLE })
    found.release()
    then()
  }
  return { complete, lookUp }
}

export const fieldsOf = ({ batch, index }: ReplyTo): Data => batch.requests[index]!.data

export const queueNameOf = (replyTo: ReplyTo): string => fieldsOf(replyTo).queue as string

export const waitOf = (replyTo: ReplyTo): number => Number(fieldsOf(replyTo).wait_ms ?? 0)
