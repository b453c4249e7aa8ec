/** Follows plain parents through their conversion by the lines of the log, and checks Q110 to Q115. */
import type { Data } from '../../../src/protocol/envelope.ts'
import { RULES_LOG } from '../../../src/protocol/levels.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from '../ledger/records.ts'
import { type Operation, ORDERS } from './story.ts'

export const CONVERSION_CASES = [
  ...['queue converted', 'conversion refused', 'parent converted', 'kept job signalled', 'plain step refused'],
  ...[
    'converted job retried',
    'converted job done',
    'unlinked step found',
    'plain step kept',
    'step of a kept job retried',
  ],
] as const

type Job = {
  n: number
  queue: string
  dedupe: unknown
  operations: Operation[]
  /** Whether it has got a step, wait or signal in a plain queue. */
  hasPlainPast: boolean
  /** The parent to which its line has linked it. */
  parent: unknown
  /** Whether a worker that may have lost its lease has added it without a link, after the rise. */
  isLate: boolean
  isDone: boolean
  /** The values of the signals that count, in their order. */
  signals: unknown[]
}

const entriesOf = (list: unknown): Data[] => (list ?? []) as Data[]

export const approvalsOf = ({ operations }: Job): number => operations.filter((one) => one === 'approval').length

export class ConversionLedger {
  hasRisen = false
  readonly converted = new Set<unknown>()
  readonly count: (what: (typeof CONVERSION_CASES)[number]) => void
  readonly #jobs = new Map<unknown, Job>()
  readonly #byDedupe = new Map<unknown, Job>()

  constructor(count: ConversionLedger['count']) {
    this.count = count
  }

  get orders(): Job[] {
    return [...this.#jobs.values()].filter(({ queue }) => queue === ORDERS)
  }

  take(line: Line): void {
    const { op } = line
    const jobs = ((line.jobs ?? []) as number[]).flatMap((n) => this.#jobs.get(n) ?? [])
    if (line.log === RULES_LOG) this.hasRisen = true
    else if (line.log === 'publications') this.#add(line)
    else if (op === 'convert') this.#convert(line)
    else if (op === 'take') for (const n of line.leased!) this.#lease(this.#jobs.get(n)!)
    else if (op === 'wait') this.#notePast(jobs[0]!)
    else if (op === 'signal') this.#signal(jobs[0]!, JSON.parse(line.json as string))
    else if (op === 'retry') for (const job of jobs) this.#retry(job)
    else if (op === 'finish') this.#finish(line)
  }

  #add({ n, channel, dedupe, payload, parent }: Line): void {
    const [queue, operations] = [channel as string, (payload ?? []) as Operation[]]
    const origin = { parent, isLate: parent === undefined && this.hasRisen }
    const job = { n, queue, dedupe, operations, ...origin, hasPlainPast: false, isDone: false, signals: [] }
    const namesake = this.#byDedupe.get(dedupe)
    if (namesake !== undefined && (parent !== undefined || !namesake.isDone))
      fail('doubled', `job ${n} repeats ${dedupe}, which is job ${namesake.n}`)
    this.#jobs.set(n, job)
    if (dedupe !== undefined) this.#byDedupe.set(dedupe, job)
    if (parent !== undefined) this.#notePast(this.#jobs.get(parent)!)
  }

  #notePast(job: Job): void {
    job.hasPlainPast ||= !this.converted.has(job.queue)
  }

  #convert({ queue, unlinked }: Line): void {
    if (this.converted.has(queue)) return
    if (unlinked !== undefined) this.count('unlinked step found')
    this.converted.add(queue)
    this.count('queue converted')
    for (const job of this.#jobs.values())
      if (job.queue === queue && job.hasPlainPast && !job.isDone) this.count('parent converted')
  }

  #lease({ n, queue, hasPlainPast }: Job): void {
    if (this.hasRisen && hasPlainPast && !this.converted.has(queue)) fail('wrong', `the kept job ${n} is handed out`)
  }

  #retry(job: Job): void {
    if (job.hasPlainPast && !this.converted.has(job.queue)) fail('wrong', `the kept job ${job.n} is retried`)
    if (job.hasPlainPast) this.count('converted job retried')
    const parent = this.#jobs.get(job.parent)
    if (parent !== undefined && !parent.isDone && !this.converted.has(parent.queue))
      this.count('step of a kept job retried')
  }

  #signal(job: Job, value: unknown): void {
    const isPlain = !this.converted.has(job.queue)
    if (!isPlain || job.signals.length === 0) job.signals.push(value)
    if (isPlain && this.hasRisen) this.count('kept job signalled')
    this.#notePast(job)
  }

  #finish(line: Line): void {
    for (const { n, error } of entriesOf(line.diverged)) fail('wrong', `job ${n} diverges with the same code: ${error}`)
    for (const { n, error } of entriesOf(line.failed)) {
      if (!String(error).includes('queue convert')) continue
      if (this.#jobs.get(n)!.parent !== undefined) fail('wrong', `step ${n} fails because its queue is plain`)
      this.count('plain step refused')
    }
    for (const { n } of entriesOf(line.parked)) {
      const job = this.#jobs.get(n)!
      if (!job.hasPlainPast && !this.converted.has(job.queue)) this.count('plain step kept')
      this.#notePast(job)
    }
    for (const { n, result } of entriesOf(line.done)) {
      const job = this.#jobs.get(n)!
      job.isDone = true
      if (job.hasPlainPast && this.converted.has(job.queue)) this.count('converted job done')
      const fallback = this.#byDedupe.get(String(job.dedupe).replace('/first card', '/second card'))
      if (fallback !== undefined && fallback !== job && !fallback.isLate)
        fail('doubled', `${job.dedupe} is charged after its fallback`)
      const [had, sent] = [result, job.signals.slice(0, approvalsOf(job))].map((list) => JSON.stringify(list))
      if (job.queue === ORDERS && had !== sent) fail('wrong', `job ${n} has had the signals ${had}, and not ${sent}`)
    }
  }
}
