/** Stores the dead letters of one replicated queue in other replicated queues, exactly once and in order. */
import { CallError } from '../../../client/error.ts'
import { LargeValue } from '../../../client/large/value.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { bytesOfJson } from '../../../protocol/payload/text.ts'
import type { LargeBodies } from '../large/bodies.ts'
import type { Message } from '../message.ts'
import type { Term } from '../term.ts'
import { type Finisher, type Outcome, REQUEST_BYTES } from './finisher.ts'
import { bytesOfPayloadIn, LINE_BYTES, REFERENCE_BYTES } from './jobs.ts'
import { isMissing } from './native-queue.ts'
import { isAtLeastOnce, type QueueSettings } from './settings.ts'
import type { Entry, Fate, Letters, LetterTarget, Store } from './store.ts'

/** The copies of a large dead letter in one request. The first upload must not go idle while the others are made. */
const MOST_UPLOADS = 3

type Options = { term: Term; bodies: LargeBodies; settings: QueueSettings }
type Source = Pick<Store, 'withBody'>

export class LetterSender implements Letters {
  readonly #options: Options
  readonly #finisher: Finisher
  readonly #source: Source
  /** The jobs whose dead letters have been sent in several requests. */
  readonly #divided = new WeakSet<Entry>()
  /** A dead letter that needs several requests is under way. This resolves when the next letter may be sent. */
  #lastInLine: Promise<unknown> | null = null

  constructor(options: Options, finisher: Finisher, source: Source) {
    this.#options = options
    this.#finisher = finisher
    this.#source = source
  }

  /**
   * Closes a job, and adds its dead letter to replicated queues in the same request. If the copies need several
   * requests, the last one closes the job, and each copy has a `dedupe`, because the next listener may send it again.
   * @param onBody gets the body of an entry with `large`, which is otherwise fetched only if there are targets
   */
  async drop(
    entry: Entry,
    result: string,
    letter: Message,
    targets: readonly LetterTarget[],
    onBody?: (body: Buffer) => void,
  ): Promise<Fate> {
    const { n, attempt } = entry
    const made = entry.made!
    const { term } = this.#options
    const copies = targets.map((target): Data => ({ channel: target.native.channel, ...target.jobOf(letter) }))
    // Only several copies need their exact size, because one always fits.
    const sizes = copies.map(({ meta }) => (copies.length > 1 ? bytesOfJson({ meta }) : 2 * letter.raw.length))
    const needsBody = entry.large !== undefined && (copies.length > 0 || onBody !== undefined)
    const inLine = copies.length > 1 ? bytesOfPayloadIn(copies[0]!) : letter.body.length
    const each = LINE_BYTES + Math.max(0, ...sizes) + (needsBody ? REFERENCE_BYTES : inLine)
    const fitting = Math.min(REQUEST_BYTES / (each + LINE_BYTES), needsBody ? MOST_UPLOADS : LIMITS.leaseJobs)
    const most = Math.max(1, Math.floor(fitting))
    const mayBeRepeated = copies.length > most || (attempt > 1 && n < term.n) || this.#divided.has(entry)
    const name = mayBeRepeated ? `dead letter ${made} ${n}` : undefined
    for (const copy of copies) nameCopy(copy, name, letter.waiting?.dedupe)
    if (copies.length > most) this.#divided.add(entry)
    const ends = targets.map((target) => target.expectLetter())
    let [sent, error]: [number, unknown] = [0, undefined]
    // Without fences, the servers accept a letter for a channel that has lost its queue.
    const checksTargets = !term.hasFences && targets.length > 0 && isAtLeastOnce(this.#options.settings)
    const send = async (): Promise<void> => {
      if (checksTargets && (await Promise.all(targets.map(({ native }) => native.exists()))).includes(false)) {
        error = UNSENT
        return
      }
      do {
        const followUps = copies.slice(sent, sent + most)
        const ending = sent + most >= copies.length ? ({ how: 'done', result } as const) : ({ how: 'held' } as const)
        error = await this.#report({ n, made, lease: entry.lease!, ending, followUps, bytes: each * followUps.length })
        if (error === undefined) sent += followUps.length
      } while (error === undefined && sent < copies.length)
    }
    const sendWithBody = (): Promise<void> =>
      this.#source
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
    await this.#inOrder(copies.length > most || checksTargets || needsBody, needsBody ? sendWithBody : send)
    for (const [index, end] of ends.entries()) end(index < sent ? letter : null, isOfFollowUps(error))
    return error === undefined ? 'dropped' : isOfFollowUps(error) ? 'refused' : 'lost'
  }

  /** The finisher keeps the order of its calls, so a later letter waits only for one that needs several requests. */
  async #inOrder(needsSeveral: boolean, send: () => Promise<void>): Promise<void> {
    if (!needsSeveral && this.#lastInLine === null) return send()
    let sent!: Promise<void>
    const inLine = Promise.resolve(this.#lastInLine).then(async () => {
      sent = send()
      if (needsSeveral) await sent
      if (this.#lastInLine === inLine) this.#lastInLine = null
    })
    this.#lastInLine = inLine
    await inLine
    await sent
  }

  /** @returns why the outcome does not count, or undefined */
  async #report(outcome: Outcome): Promise<unknown> {
    const { term } = this.#options
    if (outcome.followUps![0]?.payload instanceof LargeValue) return this.#reportLarge(outcome)
    if (outcome.ending.how !== 'held' || term.hasFences) return this.#finisher.add(outcome).then(() => outcome.error)
    const send = ({ channel, ...job }: Data): Promise<unknown> => term.write('enqueue', { channel, jobs: [job] })
    return Promise.all(outcome.followUps!.map(send)).then(
      () => undefined,
      () => UNSENT,
    )
  }

  #reportLarge(outcome: Outcome): Promise<unknown> {
    const commit = async (followUps: Data[]): Promise<void> => {
      const refusal = await this.#report({ ...outcome, followUps })
      if (refusal !== undefined) throw refusal
    }
    return this.#options.bodies.upload([...outcome.followUps!], commit).catch((error) => error)
  }
}

/**
 * One attempt may send a copy to its target, and another one to that target's waiting queue. So a waiting letter keeps
 * its first name, and enters the target under it.
 */
function nameCopy(copy: Data, name: string | undefined, inherited: string | undefined): void {
  const first = inherited ?? name
  if (first === undefined) return
  const meta = copy.meta as Data
  if (isMap(meta.waiting)) copy.meta = { ...meta, waiting: { ...meta.waiting, dedupe: first } }
  copy.dedupe = isMap(meta.waiting) ? name : first
}

/** Stands for any refusal of copies that is not the answer to an outcome. */
const UNSENT = Symbol('unsent')

export const isOfFollowUps = (error: unknown): boolean =>
  error === UNSENT || (error instanceof CallError && error.code !== 'lease_lost' && !isMissing(error))
