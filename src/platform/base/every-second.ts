/**
 * Runs all jobs of a process that are due every second, at the same moment. Each time an idle process wakes up costs
 * half a millisecond of CPU time, however little it does.
 */

const SECOND_MS = 1000

const jobs = new Set<() => void>()
let timer: NodeJS.Timeout | null = null

/**
 * Runs a job every second, for the first time within the next second. The timer does not keep the process alive.
 * @returns a function that ends it
 */
export function everySecond(job: () => void): () => void {
  jobs.add(job)
  timer ??= setInterval(() => {
    for (const one of jobs) one()
  }, SECOND_MS).unref()
  return () => {
    jobs.delete(job)
    if (jobs.size > 0 || timer === null) return
    clearInterval(timer)
    timer = null
  }
}
