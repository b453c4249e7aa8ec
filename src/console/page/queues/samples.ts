/** The counts of the queues, as this browser has read them in the last two minutes. No server keeps them. */
import type { QueuePage } from '../../../services/queues/reads/reads.ts'

type View = QueuePage['queues'][number]

/** `added`, `done` and `failed` count from the queue's beginning. */
export type Sample = { at: number; open: number; added: number; done: number; failed: number; isUntaken: boolean }

/** Stands for all queues together. No queue has this name. */
export const ALL = ''
const KEPT_MS = 120_000
/** A waiting worker gets a job within a second. */
const UNTAKEN_MS = 5000
const APART_MS = 1000

const samples = new Map<string, Sample[]>()

export const samplesOf = (queue: string): Sample[] => samples.get(queue) ?? []

export function record(views: View[], areAll: boolean): void {
  const at = Date.now()
  for (const [queue, old] of samples) {
    const kept = old.filter((sample) => sample.at > at - KEPT_MS && sample.at < at)
    if (kept.length > 0) samples.set(queue, kept)
    else samples.delete(queue)
  }
  const add = (queue: string, among: View[]): void => {
    const sum = (count: (view: View) => number): number => among.reduce((total, view) => total + count(view), 0)
    const open = sum(({ waiting, leased, delayed, dead }) => waiting + leased + delayed + dead)
    const [done, failed] = [sum((view) => view.done), sum((view) => view.failed)]
    const added = open + done + sum((view) => view.dropped)
    const isUntaken = among.some((view) => view.untaken_ms !== undefined)
    samples.set(queue, [...samplesOf(queue), { at, open, added, done, failed, isUntaken }])
  }
  for (const view of views) add(view.queue, [view])
  if (areAll) add(ALL, views)
}

/** One reading is not enough: it may fall between two leases of a worker without a name, or just after a retry. */
export function isUnattended({ queue, untaken_ms: untakenMs = 0, done, failed }: View): boolean {
  const earlier = samplesOf(queue).findLast(({ at }) => at < Date.now() - APART_MS)
  return untakenMs >= UNTAKEN_MS && earlier?.isUntaken === true && earlier.done === done && earlier.failed === failed
}

/** Whether attempts have failed since the first reading, and no job got done. */
export function isFailing(queue: string): boolean {
  const [first, last] = [samplesOf(queue)[0], samplesOf(queue).at(-1)]
  return first !== undefined && last!.failed > first.failed && last!.done === first.done
}
