/** Q96 and Q97: each stored message is delivered or dead with `damaged`, and damage costs the whole ones nothing. */
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Large } from '../../../src/protocol/large.ts'
import { isDamaged } from '../../../src/services/queues/damage.ts'
import type { Queues } from '../../../src/services/queues/types.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from '../ledger/records.ts'

/** What many seeds together must have met. */
export const LOSS_CASES = [
  ...['line is lost', 'piece is lost', 'damage is repaired', 'lost job is only in the files', 'lost job is finished'],
  ...['take is released', 'switch meets a query', 'dead job is retried', "dead job has a neighbour's number"],
]

export type Message = {
  n: number
  queue: string
  pieces: readonly number[]
  isLost: boolean
  isDelivered: boolean
  isDone: boolean
}

export class LossLedger {
  readonly cases = new Map<string, number>()
  /** In the order of their positions. */
  readonly messages: Message[] = []
  /** When native workers have taken the jobs that they still have. */
  readonly #takenAt = new Map<number, number>()

  count(name: string): void {
    this.cases.set(name, (this.cases.get(name) ?? 0) + 1)
  }

  of(queue: string): Message[] {
    return this.messages.filter((message) => message.queue === queue)
  }

  take(line: Line): void {
    const { n, log, op, queue, channel, large } = line
    const { done = [], failed = [], released = [] } = line as { done?: Data[]; failed?: Data[]; released?: number[] }
    if (log === 'publications') {
      const pieces = (large as Large | undefined)?.pieces ?? []
      this.messages.push({ n, queue: channel as string, pieces, isLost: false, isDelivered: false, isDone: false })
    }
    if (log !== 'queues') return
    const find = (job: unknown): Message | undefined => this.of(queue as string).find((message) => message.n === job)
    if (op === 'drop') fail('lost', `line ${n} drops jobs of ${queue}`)
    if (released.length > 0) this.count('take is released')
    for (const job of [...released, ...[...done, ...failed].map(({ n }) => n as number)]) this.#takenAt.delete(job)
    if (op === 'take' && line.term === undefined)
      for (const job of (line.leased ?? []) as number[]) this.#takenAt.set(job, Date.now())
    for (const job of failed)
      if (find(job.n)?.isLost === false) fail('lost', `the whole job ${job.n} fails in line ${n}`)
    for (const job of done) {
      const message = find(job.n)
      if (!message?.isDelivered) fail('lost', `job ${job.n} of ${queue} is done without a delivery`)
      message!.isDone = true
      if (message!.isLost) this.count('lost job is finished')
    }
  }

  /** No handler fails, and no worker is slow, so each whole job must come in its first attempt. */
  delivered(message: Message | undefined, attempt: number): void {
    if (message === undefined) fail('wrong', 'a job is delivered that nobody has sent')
    if (attempt > 1 && !message!.isLost) fail('lost', `the whole job ${message!.n} comes in attempt ${attempt}`)
    if (message!.isDone) fail('doubled', `job ${message!.n} is delivered after it was done`)
    message!.isDelivered = true
  }

  /** Q97, for a single server: an expired lease costs an attempt, even if its job is given up before it comes again. */
  checkLeases(leaseMs: number): void {
    for (const [job, at] of this.#takenAt) if (Date.now() - at > leaseMs) fail('lost', `job ${job} outlives its lease`)
  }

  /** Without any worker, the lost jobs that a queue has loaded must die. */
  findLiving(queues: Queues, name: string): string | undefined {
    const { jobs } = queues.byName.get(name)!
    const living = this.of(name).find(({ n, isLost }) => isLost && jobs.has(n) && !isDamaged(jobs.get(n)!))
    return living && `the lost job ${living.n} of ${name} does not die`
  }

  /** A dead job of a backlog may have a neighbour's number, but not that of a whole job, or of a done one of its queue. */
  findUnsettled(queues: Queues, name: string): string | undefined {
    const open = this.of(name).filter(({ isDone }) => !isDone)
    const whole = open.find(({ isLost }) => !isLost)
    if (whole !== undefined) return `the whole job ${whole.n} of ${name} is never done`
    const { jobs, unloaded } = queues.byName.get(name)!
    const left = [...jobs.values()]
    const living = left.find((job) => !isDamaged(job))
    if (living !== undefined) return `job ${living.n} of ${name} is neither done nor dead of damage`
    const misleads = ({ n, queue, isLost, isDone }: Message) => jobs.has(n) && (!isLost || (isDone && queue === name))
    const namesake = this.messages.find(misleads)
    if (namesake !== undefined) fail('wrong', `a dead job of ${name} has the number of job ${namesake.n}`)
    if (left.some(({ n }) => !open.some((message) => message.n === n))) this.count("dead job has a neighbour's number")
    if (left.length !== open.length) return `${name} has lost ${open.length} jobs, and has ${left.length} dead ones`
    return unloaded === 0 ? undefined : `${name} counts ${unloaded} jobs that it never loads`
  }
}
