/**
 * Moves messages from one replicated AMQP queue to other replicated queues, exactly once and in order. The messages of
 * such a queue are jobs in the cluster. One request closes the job and adds its copies as follow-ups, so both happen
 * or neither does. If the copies need several requests, only the last one closes the job, and each copy has a `dedupe`
 * name, so that the cluster ignores it if this listener or the next one sends it again.
 */
import { CallError } from '../../../../client/error.ts'
import { LargeValue } from '../../../../client/large/value.ts'
import { type Data, isMap } from '../../../../protocol/envelope.ts'
import { LIMITS } from '../../../../protocol/limits.ts'
import { bytesOfJson } from '../../../../protocol/payload/text.ts'
import type { LargeBodies } from '../../large/bodies.ts'
import type { Message } from '../../message.ts'
import type { Term } from '../../term.ts'
import { bytesOfPayloadIn, LINE_BYTES, plainMetaOf, REFERENCE_BYTES } from '../jobs.ts'
import { isMissing } from '../native-queue.ts'
import { type Outcome, type Outcomes, REQUEST_BYTES } from '../outcomes.ts'
import type { Entry, Fate, ForwardTarget, Sender, Store } from '../store.ts'

/** The copies of a large body in one request. The first upload must not time out while the others are made. */
const MAX_UPLOADS_PER_REQUEST = 3

type Options = { term: Term; bodies: LargeBodies }

export class JobSender implements Sender {
  readonly #options: Options
  readonly #outcomes: Outcomes
  readonly #store: Pick<Store, 'withBody'>
  /** The jobs whose copies have been sent in several requests, so that some may be stored already. */
  readonly #sentInParts = new WeakSet<Entry>()
  /** Set while a message that needs several requests is under way. It resolves when the next message may be sent. */
  #lastInLine: Promise<unknown> | null = null

  /** @param outcomes sends the requests that close this queue's jobs, in the order of its calls */
  constructor(options: Options, outcomes: Outcomes, store: Pick<Store, 'withBody'>) {
    this.#options = options
    this.#outcomes = outcomes
    this.#store = store
  }

  /**
   * Closes a job with `result`, and adds `message` to each target.
   * @param onBody gets the body of a large job, which is otherwise fetched from the cluster only if there are targets
   */
  async forward(
    entry: Entry,
    result: string,
    message: Message,
    targets: readonly ForwardTarget[],
    onBody?: (body: Buffer) => void,
  ): Promise<Fate> {
    const { n, attempt } = entry
    const made = entry.made!
    const { term } = this.#options
    const copies = targets.map((target): Data => ({ channel: target.native.channel, ...target.jobOf(message) }))
    const needsBody = entry.large !== undefined && (copies.length > 0 || onBody !== undefined)
    const bytesPerCopy = estimateBytesPerCopy(copies, message, needsBody)
    const copiesPerRequest = countCopiesPerRequest(bytesPerCopy, needsBody)
    const needsParts = copies.length > copiesPerRequest
    const mayBeFromEarlierTerm = attempt > 1 && n < term.n
    const mayBeRepeated = needsParts || mayBeFromEarlierTerm || this.#sentInParts.has(entry)
    const dedupe = mayBeRepeated ? `dead letter ${made} ${n}` : undefined
    for (const copy of copies) setDedupe(copy, dedupe, message.waiting?.dedupe)
    if (needsParts) this.#sentInParts.add(entry)
    const notifyTargets = targets.map((target) => target.expectForwarded())

    let storedCopies = 0
    let error: unknown
    const send = async (): Promise<void> => {
      do {
        const followUps = copies.slice(storedCopies, storedCopies + copiesPerRequest)
        const isLast = storedCopies + copiesPerRequest >= copies.length
        const ending: Outcome['ending'] = isLast ? { how: 'done', result } : { how: 'leased' }
        const bytes = bytesPerCopy * followUps.length
        error = await this.#report({ n, made, lease: entry.lease!, ending, followUps, bytes })
        if (error === undefined) storedCopies += followUps.length
      } while (error === undefined && storedCopies < copies.length)
    }
    const sendWithBody = (): Promise<void> =>
      this.#store
        .withBody(entry, async (fetch) => {
          const whole = await fetch()
          if (whole === null) throw new Error('the job is unreadable')
          onBody?.(whole.message.body)
          for (const copy of copies) copy.payload = new LargeValue(entry.large!.as, whole.message.body)
          for (const { native } of targets) native.hasLarge = true
          await send()
        })
        .catch((failure) => {
          error = failure
        })
    await this.#inOrder(needsParts || needsBody, needsBody ? sendWithBody : send)

    for (const [index, notify] of notifyTargets.entries())
      notify(index < storedCopies ? message : null, isRefusalOfCopies(error))
    return error === undefined ? 'closed' : isRefusalOfCopies(error) ? 'refused' : 'lost'
  }

  /** Outcomes with follow-ups keep their order, so a later message waits only for one that needs several requests. */
  async #inOrder(needsSeveralRequests: boolean, send: () => Promise<void>): Promise<void> {
    if (!needsSeveralRequests && this.#lastInLine === null) return send()
    let sent!: Promise<void>
    const turn = Promise.resolve(this.#lastInLine).then(async () => {
      sent = send()
      if (needsSeveralRequests) await sent
      if (this.#lastInLine === turn) this.#lastInLine = null
    })
    this.#lastInLine = turn
    await turn
    await sent
  }

  /** Sends one request. @returns the error for which it was not stored, or undefined */
  async #report(outcome: Outcome): Promise<unknown> {
    if (outcome.followUps![0]?.payload instanceof LargeValue) return this.#uploadAndReport(outcome)
    return (await this.#outcomes.report(outcome)) ?? undefined
  }

  #uploadAndReport(outcome: Outcome): Promise<unknown> {
    const commit = async (followUps: Data[]): Promise<void> => {
      const refusal = await this.#report({ ...outcome, followUps })
      if (refusal !== undefined) throw refusal
    }
    return this.#options.bodies.upload([...outcome.followUps!], commit).catch((error) => error)
  }
}

/** What a copy takes in the servers' files. A single copy always fits into a request, so a rough size will do. */
function estimateBytesPerCopy(copies: readonly Data[], message: Message, isUploaded: boolean): number {
  const areSeveral = copies.length > 1
  const metaBytes = copies.map(({ meta }) => (areSeveral ? bytesOfJson({ meta }) : 2 * message.raw.length))
  const bodyBytes = areSeveral ? bytesOfPayloadIn(copies[0]!) : message.body.length
  return LINE_BYTES + Math.max(0, ...metaBytes) + (isUploaded ? REFERENCE_BYTES : bodyBytes)
}

function countCopiesPerRequest(bytesPerCopy: number, isUploaded: boolean): number {
  const maxCopies = isUploaded ? MAX_UPLOADS_PER_REQUEST : LIMITS.leaseJobs
  return Math.max(1, Math.floor(Math.min(REQUEST_BYTES / (bytesPerCopy + LINE_BYTES), maxCopies)))
}

/**
 * One attempt may send a copy to its target, and a repeated attempt to the hidden queue in which messages wait for that
 * target. So a copy with `meta.waiting` remembers the message's first name, and later enters the target under that.
 * @param inherited the name that the message has remembered in this way
 */
function setDedupe(copy: Data, name: string | undefined, inherited: string | undefined): void {
  const firstName = inherited ?? name
  if (firstName === undefined) return
  const meta = plainMetaOf(copy)
  if (isMap(meta.waiting)) copy.meta = { ...meta, waiting: { ...meta.waiting, dedupe: firstName } }
  copy.dedupe = isMap(meta.waiting) ? name : firstName
}

/** Whether a request has failed because of its copies, so that the job is still leased and can be tried again. */
export const isRefusalOfCopies = (error: unknown): boolean =>
  error instanceof CallError && error.code !== 'lease_lost' && !isMissing(error)
