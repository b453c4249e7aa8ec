/** The pipeline's workers, which are killed and paused at random. */
import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../test/support/clients/python-package.ts'
import type { Chance } from '../chance.ts'
import { seconds } from '../fault.ts'
import { CHANNELS } from './outputs.ts'
import { supervise } from './supervised.ts'

export const LEASE_MS = 1500
const WORKERS = 4
/** The share of faults that are pauses. They outlast a lease, so the worker comes back with a stale finish. */
const PAUSES = 0.3

export type WorkersOptions = {
  brokers: readonly string[]
  chance: Chance
  /** Ends the faults. */
  calm: AbortSignal
  log(line: string): void
  onFailure(what: string): void
}

export type Workers = { describe(): string; stop(): Promise<unknown> }

type WorkerPlan = { inPython: boolean; brokers: readonly string[]; jobMs: number; channels: readonly string[] }

/** The worker ends when its standard input closes, and Ctrl-C does not reach it. */
export function spawnWorker(plan: WorkerPlan, onLine: (line: string) => void): ChildProcess {
  const [command, program] = plan.inPython
    ? [PYTHON, join(CHECKOUT, 'chaos', 'pipeline', 'steps.py')]
    : [process.execPath, join(import.meta.dirname, 'steps-main.js')]
  const args = [program, plan.brokers.join(), String(plan.jobMs), ...plan.channels]
  const child = spawn(command, args, { env: PYTHON_ENV, detached: true })
  createInterface({ input: child.stdout }).on('line', onLine)
  return child
}

export function startWorkers({ brokers, chance, calm, log, onFailure }: WorkersOptions): Workers {
  const missing = packageIsMissing()
  if (missing !== false) log(`the pipeline's workers use Node instead of Python: ${missing}`)
  // Long enough that a kill often finds a job running. Python runs the jobs of a lease one after the other.
  const plan = { inPython: missing === false, jobMs: missing === false ? 3 : 50, channels: CHANNELS }
  const refused = new Set<string>()
  const workers = Array.from({ length: WORKERS }, (_, index) => {
    const name = `worker-${index + 1}`
    const order = index % 2 === 0 ? brokers : brokers.toReversed()
    const start = () =>
      spawnWorker({ ...plan, brokers: order }, (line) =>
        line.startsWith('refused ') ? refused.add(line) : onFailure(`${name}: ${line}`),
      )
    return { name, ...supervise(name, start, onFailure) }
  })

  let [kills, pauses] = [0, 0]
  const wait = (ms: number): Promise<unknown> => sleep(ms, null, { signal: calm }).catch(() => {})
  async function disturb(): Promise<void> {
    for (await wait(1000); !calm.aborted; await wait(chance.between(500, 3000))) {
      const { name, signal } = chance.pick(workers)
      if (chance.next() < PAUSES) {
        if (!signal('SIGSTOP')) continue
        const ms = chance.between(1.5 * LEASE_MS, 2.5 * LEASE_MS)
        pauses++
        log(`pause a worker: ${name} for ${seconds(ms)}`)
        await wait(ms)
        signal('SIGCONT')
      } else if (signal('SIGKILL')) {
        kills++
        log(`kill a worker: ${name}`)
      }
    }
  }
  void disturb()

  return {
    describe: () =>
      `workers in ${missing === false ? 'Python' : 'Node'}: ${kills} kills, ${pauses} pauses, ${refused.size} refused finishes`,
    stop: () => Promise.all(workers.map(({ stop }) => stop())),
  }
}
