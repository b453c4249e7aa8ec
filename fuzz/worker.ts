/** The thread that feeds the decoders. It finds crashes and growth of memory; run.ts watches it for hangs. */
import { inspect } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { parentPort, workerData } from 'node:worker_threads'
import { inputsFor } from './inputs.ts'
import type { Job, Result } from './run.ts'
import type { Target, Targets } from './target.ts'

/** This leaves room for compiled code and for bounded tables. In ten million inputs it is under two bytes each. */
const MAX_GROWTH_BYTES = 16 << 20
const INPUTS_PER_LOOK = { time: 1000, memory: 500_000 }

const { plan, progress } = workerData as Job
const { TARGETS } = (await import(plan.module)) as { TARGETS: Targets }
setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

for (const name of plan.names) parentPort!.postMessage(await feed(name, TARGETS[name]!()))

async function feed(name: string, target: Target): Promise<Result> {
  const result: Result = { name, inputs: 0, accepted: 0, failure: null }
  const before = liveMemory()
  const until = performance.now() + plan.msEach
  // Most inputs are refused, and a stack trace costs more than the decoding.
  Error.stackTraceLimit = 0
  for await (const input of inputsFor(target, plan.seed)) {
    const count = ++result.inputs
    progress[0] = count
    const isLast = count === plan.inputs || (count % INPUTS_PER_LOOK.time === 0 && performance.now() > until)
    // The command that repeats a failure makes its input the last one.
    if (isLast) Error.stackTraceLimit = 10
    try {
      const verdict = target.read(input)
      if (typeof verdict === 'boolean' ? verdict : await verdict) result.accepted++
    } catch (error) {
      result.failure = `crash: ${inspect(error)}\ninput (Latin-1): ${inspect(input.toString('latin1'))}`
      break
    }
    if (!isLast && count % INPUTS_PER_LOOK.memory !== 0) continue
    // A collection is slow, and can only make the growth smaller.
    let growth = usedMemory() - before
    if (growth > MAX_GROWTH_BYTES) growth = liveMemory() - before
    if (growth > MAX_GROWTH_BYTES) result.failure = `memory: it grew by ${growth} bytes`
    if (isLast || result.failure !== null) break
  }
  progress[0] = 0
  return result
}

function liveMemory(): number {
  // Buffers that one collection finds dead are counted until the next one.
  collectGarbage()
  collectGarbage()
  return usedMemory()
}

function usedMemory(): number {
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
