/** The commands for job queues. */

import type { Command } from 'commander'
import { addEnqueue } from './enqueue.ts'
import { addJob } from './job.ts'
import { addList } from './list.ts'
import { addProgress } from './progress.ts'
import { addQueue } from './queue.ts'
import { addSchedules } from './schedule.ts'
import { addWork } from './work.ts'

export function addQueues(program: Command): void {
  for (const add of [addList, addQueue, addEnqueue, addWork, addProgress, addJob, addSchedules]) add(program)
}
