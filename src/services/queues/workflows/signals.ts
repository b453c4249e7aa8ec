/**
 * Decides which wait of a *workflow* takes which signal (invariant Q104 in README.md). A signal is *unread* while it is
 * among the signals of the queue's `Waits`. A wait that takes it removes it there, so it ends no second wait.
 *
 * A wait that has lost a race may take a signal before it is cancelled. The handler then does not get that signal, so
 * the worker keeps it for the next wait. When the workflow begins again, the worker *withdraws* the wait, so the signal
 * is unread again. The libraries of 0.5.0 also withdraw waits when they add one.
 */
import { hashOf } from '../../../protocol/hash.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { DEAD, type Queue } from '../types.ts'
import { endWait, openWaitsOf } from '../waits/ending.ts'
import { NO_HEAD } from '../waits/record-tables.ts'
import type { Wait } from '../waits/tables.ts'

type Withdrawn = { name: string; index?: number | null | undefined }

/**
 * Gives the unread signals to the open waits of their names. The waits of the newest request come first, because an
 * older one has probably lost a race in a way that its worker could not see.
 * @param heir a wait that comes before all others
 */
export function deliverSignals(queue: Queue, n: number, heir?: Wait): void {
  const waits = queue.waits!
  const unread = waits.unreadOf(n)
  if (unread.length === 0) return
  const rankOf = ({ order }: Wait): number => (order === heir?.order ? 0 : 1)
  const open = openWaitsOf(queue, n)
    .filter(({ kind }) => kind === 'signal')
    .sort((a, b) => rankOf(a) - rankOf(b) || b.line - a.line || a.order - b.order)
  for (const { name, position } of unread) {
    const at = open.findIndex((wait) => wait.name === name)
    if (at === -1) continue
    const [wait] = open.splice(at, 1)
    waits.deleteSignal(n, name, position)
    waits.withRecords().setTaken(n, wait!.order, position)
    endWait(queue, wait!, 'done')
  }
}

/** Whether a signal comes after its wait has timed out. It was meant for that wait, and not for the next one. */
export function isLate(
  { isWorkflow, waits, jobs }: Queue,
  n: number,
  name: number,
  now: number,
  level: number,
): boolean {
  if (!isWorkflow || waits === undefined || level < LEVELS.cancellations) return false
  const named = waits.waitsOf(n).filter((wait) => wait.kind === 'signal' && wait.name === name && wait.state !== 'void')
  if (named.some(({ state, until }) => state === 'open' && until > now)) return false
  const newest = named.sort((a, b) => a.line - b.line || a.order - b.order).at(-1)
  if (newest?.state !== 'timeout') return newest?.state === 'open'
  // If the workflow has died of this time-out, its retry begins the same wait again, which the signal then answers.
  const { cause, final } = waits.records?.headOf(n) ?? NO_HEAD
  return !(jobs.get(n)?.state === DEAD && newest.end > final && (cause === 0 || cause === newest.end))
}

function isAmong(withdrawn: readonly Withdrawn[]): (wait: Wait) => boolean {
  const named = new Set(withdrawn.map(({ name, index }) => `${hashOf(name)} ${index ?? 0}`))
  return ({ name, index }) => named.has(`${name} ${index}`)
}

/**
 * Opens the withdrawn waits of the heir's name again, and gives their signals out anew. So that the signals keep their
 * order, it does the same with those of that name that the handler has not had, whose ends are above `after`.
 */
export function moveSignals(queue: Queue, heir: Wait, after: number, withdrawn: readonly Withdrawn[]): void {
  const waits = queue.waits!
  const isWithdrawn = isAmong(withdrawn)
  for (const wait of waits.waitsOf(heir.job)) {
    const taken = wait.name === heir.name && (wait.end > after || isWithdrawn(wait)) ? waits.signalFor(wait) : 0
    if (taken === 0) continue
    waits.records!.deleteTaken(wait.job, wait.order)
    waits.addSignal(wait.job, wait.name, taken)
    waits.setWait({ ...wait, state: 'open', end: 0 })
  }
  deliverSignals(queue, heir.job, heir)
}

/**
 * Makes the signals unread again that the handler has not had: those of the named waits, and of the waits whose ends
 * are above `after`. Call this only when the record is about to be emptied.
 */
export function returnUnheard(queue: Queue, n: number, after: number, withdrawn: readonly Withdrawn[]): void {
  const waits = queue.waits!
  const isWithdrawn = isAmong(withdrawn)
  for (const wait of waits.waitsOf(n)) {
    const position = wait.end > after || isWithdrawn(wait) ? waits.signalFor(wait) : 0
    if (position > 0) waits.addSignal(n, wait.name, position)
  }
}
