/** The parts of `compasso job` that come from a workflow's timeline. The caller must escape the lines that it gets. */
import { CallError, type Client } from '../../../client/client.ts'
import { showLarge } from '../../../protocol/display/payloads.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { STEP_SUFFIX } from '../../../protocol/steps.ts'
import type { FoundStep, JobHistory, Timeline, TimelineEvent } from '../../../services/queues/reads/job-history.ts'
import { print, printTable } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'

const LONGEST_VALUE = 80

const KINDS: Record<TimelineEvent['kind'], string> = {
  run: 'run',
  sleep: 'sleep',
  wait: 'wait for',
  signal: 'signal',
  again: 'began again',
  deadline: 'deadline',
  cancel: 'asked to cancel',
  rewind: 'retried from an earlier outcome',
}

const labelOf = ({ kind, name }: TimelineEvent): string =>
  name === undefined ? KINDS[kind] : `${KINDS[kind]} ${JSON.stringify(name)}`

export function describeStep({ queue, n, name }: FoundStep): string {
  const named = name === undefined ? '' : ` ${JSON.stringify(name.replace(STEP_SUFFIX, ''))}`
  return `step${named}, job ${n} of ${shownName(queue)}`
}

async function errorOfStep(client: Client, { queue, n }: FoundStep): Promise<string> {
  try {
    const { history, error, state } = await client.call('queue.job', { queue, n })
    // A dead step is dropped when its workflow goes on, and then only its history has the error.
    return error ?? history.findLast((event) => event.error !== undefined)?.error ?? `it is ${state}`
  } catch (error) {
    if (error instanceof CallError) return `its error cannot be read: ${error.description}`
    throw error
  }
}

/** The failed steps and runs. Only the first run has its stack, because those of a fan-out are mostly the same. */
export async function describeFailures(client: Client, { timeline }: Pick<JobHistory, 'timeline'>): Promise<string[]> {
  const { failures = 0, failed_steps: steps = [], failed_runs: runs = [] } = timeline ?? {}
  const lines = await Promise.all(
    steps.map(async (step) => `failed: ${describeStep(step)}: ${await errorOfStep(client, step)}`),
  )
  for (const run of runs) {
    lines.push(`failed: ${labelOf(run)}, in attempt ${run.attempt}: ${run.error}`)
    if (run === runs[0] && run.stack !== undefined) lines.push(...run.stack.split('\n').map((frame) => `  ${frame}`))
  }
  const rest = failures - steps.length - runs.length
  return rest > 0 ? [...lines, `failed: ${rest} more`] : lines
}

function outcomeOf({ kind, outcome, attempt, error, until, result, large }: TimelineEvent): string {
  if (outcome === 'timeout') return kind === 'deadline' ? 'passed' : 'timed out'
  if (outcome === 'cancelled') return kind === 'run' ? 'cancelled' : 'lost or cancelled'
  if (error !== undefined) return `attempt ${attempt} failed: ${error}`
  if (until !== undefined) return `${kind === 'wait' ? 'at most until' : 'until'} ${timeOf(until)}`
  const value = large !== undefined ? showLarge(large) : result === undefined ? '' : stringify(result)
  const shown = value.length > LONGEST_VALUE ? `${value.slice(0, LONGEST_VALUE).toWellFormed()}…` : value
  return kind === 'run' ? `done ${shown}`.trim() : shown
}

export const describeMissedWaits = ({ timeline }: Pick<JobHistory, 'timeline'>): string[] =>
  (timeline?.missed_waits ?? []).map((wait) => `${outcomeOf(wait)}: ${labelOf(wait)}`)

export function printTimeline({ events, next }: Timeline): void {
  if (events.length === 0) return
  print('')
  printTable(
    ['time', 'event', 'outcome'],
    events.map((event) => [timeOf(event.timestamp), labelOf(event), outcomeOf(event)]),
  )
  if (next !== null) print('the console lists the further events')
}
