/**
 * The jobs that a queue has in memory, in the order of their numbers. A job with a priority is there before the queue
 * has loaded the messages in front of it (Q14). Until then it is *ahead*.
 */

/** Each of thousands of queues may keep so many numbers of closed jobs. */
const SPARE_NUMBERS = 16

/** Jobs that are added in the order of their numbers. */
class Run<Job extends { n: number }> {
  readonly jobs = new Map<number, Job>()
  /** Some of them are not in `jobs` any more. */
  #numbers: number[] = []

  add(job: Job): void {
    if (this.#numbers.length > 2 * this.jobs.size + SPARE_NUMBERS) this.#numbers = [...this.jobs.keys()]
    this.#numbers.push(job.n)
    this.jobs.set(job.n, job)
  }

  *numbersAfter(n: number): Generator<number> {
    const numbers = this.#numbers
    let [low, high] = [0, numbers.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (numbers[middle]! <= n) low = middle + 1
      else high = middle
    }
    for (; low < numbers.length; low++) yield numbers[low]!
  }
}

export class OpenJobs<Job extends { n: number }> {
  readonly #loaded = new Run<Job>()
  readonly #ahead = new Run<Job>()
  /** No job up to this number is ahead. */
  #passed = 0

  /** Those that are not ahead. */
  get loaded(): ReadonlyMap<number, Job> {
    return this.#loaded.jobs
  }

  /** The oldest job, unless that is ahead. */
  get first(): Job | undefined {
    return this.#loaded.jobs.values().next().value
  }

  get size(): number {
    return this.#loaded.jobs.size + this.#ahead.jobs.size
  }

  get(n: number): Job | undefined {
    return this.#loaded.jobs.get(n) ?? this.#ahead.jobs.get(n)
  }

  has(n: number): boolean {
    return this.get(n) !== undefined
  }

  /** A caller that lets the queue change meanwhile may get closed jobs too, but misses no open one. */
  values(): IterableIterator<Job> {
    const [loaded, ahead] = [this.#loaded.jobs, this.#ahead.jobs]
    return (ahead.size === 0 ? loaded : [...loaded.values(), ...ahead.values()]).values()
  }

  /** Also gives the numbers of some closed jobs. */
  *numbersAfter(n: number): Generator<number> {
    yield* this.#loaded.numbersAfter(n)
    for (const ahead of this.#ahead.numbersAfter(Math.max(n, this.#passed)))
      if (this.#ahead.jobs.has(ahead)) yield ahead
  }

  add(job: Job, isAhead: boolean): void {
    ;(isAhead ? this.#ahead : this.#loaded).add(job)
  }

  delete(n: number): void {
    if (!this.#loaded.jobs.delete(n)) this.#ahead.jobs.delete(n)
  }

  /** Call this when the queue has loaded all messages up to a position. */
  pass(position: number): void {
    if (this.#ahead.jobs.size === 0) return
    for (const n of this.#ahead.numbersAfter(this.#passed)) {
      if (n > position) break
      const job = this.#ahead.jobs.get(n)
      if (this.#ahead.jobs.delete(n)) this.#loaded.add(job!)
    }
    this.#passed = position
  }
}
