/** Which jobs a take may get. */
import type { Line } from '../../cluster/log.ts'
import { fail } from '../records.ts'
import type { Count, JobRecord, QueueRecord } from './records.ts'
import type { WaitLedger } from './waits.ts'

type Context = { loadsAll: boolean; waits: WaitLedger; count: Count }

/** Call this before the jobs count as leased, and after the holds that are over have been removed. */
export function checkTake(context: Context, queue: QueueRecord, taken: readonly JobRecord[], line: Line): void {
  const { waits, count } = context
  const now = line.now as number
  const others = [...queue.open].filter((job) => !job.isErased && !taken.includes(job))
  for (const job of taken.filter(({ isErased }) => !isErased)) {
    if (job.state !== 'waiting') fail('doubled', `${job} is handed out while it is ${job.state}`)
    if (job.due > now) fail('wrong', `${job} is handed out ${job.due - now} ms early`)
    if (queue.holds.has(job.key)) fail('wrong', `${job} is handed out while its key is held`)
    if (job.isParked && !waits.mayWake(job)) fail('wrong', `${job} is parked, and is handed out for no reason`)
    checkOrder(context, job, others, taken)
  }
  if (taken.length === 0) return
  const leased = taken.length + others.filter(({ state }) => state === 'leased').length
  if (leased > (queue.settings.concurrency || Infinity)) fail('wrong', `${queue.name} has ${leased} leased jobs`)
  const passed = others.filter(({ n, state, due }) => n < taken[0]!.n && state === 'waiting' && due <= now)
  if (passed.some(({ key }) => queue.holds.has(key))) count('held key passed over')
}

/** A parked or postponed job keeps its position in the order of its key, and of a serial queue. */
function checkOrder(context: Context, job: JobRecord, others: JobRecord[], taken: readonly JobRecord[]): void {
  const { serial, per_key: perKey } = job.queue.settings
  if (!serial && job.key === undefined) return
  const rivals = serial ? others : others.filter(({ key }) => key === job.key)
  const overtaken = rivals.find(({ n }) => n < job.n)
  if (!perKey && overtaken !== undefined) fail('wrong', `${job} overtakes ${overtaken}`)
  if (serial) return
  const running = [...rivals.filter(({ state }) => state === 'leased'), ...taken.filter(({ key }) => key === job.key)]
  if (running.length > (perKey || 1)) fail('wrong', `${running.join(' and ')} have one key, and run at once`)
  if (!perKey || !context.loadsAll) return
  const urgent = rivals.find(({ priority, due, runs }) => priority > job.priority && due === 0 && runs.length === 0)
  if (urgent !== undefined) fail('wrong', `${job} gets a slot of its key before the urgent ${urgent}`)
  if (overtaken !== undefined && overtaken.priority < job.priority) context.count('urgent job overtakes its key')
}
