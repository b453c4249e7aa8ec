/** Runs targets one after another in a thread, which can be ended if a decoder hangs or uses up its memory. */
import { Worker } from 'node:worker_threads'

export type Plan = {
  /** The URL of a module that exports `TARGETS`. */
  module: string
  names: string[]
  seed: number
  /** A target ends after this many inputs or this much time, whichever comes first. */
  inputs: number
  msEach: number
  /** One input may take this much processor time. Unlike a limit on elapsed time, this holds on a busy machine. */
  hangMs: number
}

/** `progress` is shared between the threads: the number of the current input, or 0 between targets. */
export type Job = { plan: Plan; progress: Float64Array }
export type Result = { name: string; inputs: number; accepted: number; failure: string | null }

const LOOK_MS = 250
const HEAP_MB = 256

export async function fuzz(plan: Plan, onResult: (result: Result) => void = () => {}): Promise<Result[]> {
  const results: Result[] = []
  const report = (result: Result): void => {
    results.push(result)
    onResult(result)
  }
  while (results.length < plan.names.length) {
    const progress = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT))
    const failure = await runThread({ plan: { ...plan, names: plan.names.slice(results.length) }, progress }, report)
    const name = plan.names[results.length]
    if (name !== undefined) report({ name, inputs: progress[0]!, accepted: 0, failure })
  }
  return results
}

/** @returns why the thread has ended, in case it has not finished its targets */
async function runThread(job: Job, report: (result: Result) => void): Promise<string> {
  const worker = new Worker(new URL('./worker.js', import.meta.url), {
    workerData: job,
    execArgv: [],
    resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
  })
  let why = 'hang: a promise was never settled'
  let last = { input: 0, usage: process.cpuUsage() }
  const watchdog = setInterval(() => {
    const input = job.progress[0]!
    if (input === 0 || input !== last.input) last = { input, usage: process.cpuUsage() }
    if (process.cpuUsage(last.usage).user / 1000 < job.plan.hangMs) return
    why = `hang: one input took more than ${job.plan.hangMs} ms of processor time`
    void worker.terminate()
  }, LOOK_MS)
  worker.on('message', (result: Result) => {
    last.input = 0
    report(result)
  })
  worker.on('error', (error: NodeJS.ErrnoException) => {
    why = error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? `memory: it exceeded ${HEAP_MB} MB` : `crash: ${error.stack}`
  })
  await new Promise((resolve) => worker.on('exit', resolve))
  clearInterval(watchdog)
  return why
}
