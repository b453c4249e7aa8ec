/**
 * The entry of the feature *schedules* (../feature.ts). A schedule adds a job to a channel at fixed times, given by a
 * cron expression or an interval; adding that job is called *firing*. Begin with state.ts and fire.ts.
 */
import type { Feature } from '../feature.ts'
import { strict } from '../strict.ts'
import { applyClock, applyFire, fire, readClock } from './fire.ts'
import { listSchedules } from './list.ts'
import { applyMove, rewind } from './rewind.ts'
import { applySchedule, applyUnschedule, deleteSchedule, setSchedule } from './set.ts'
import {
  createSchedules,
  forgetSchedule,
  forgetSchedules,
  restoreSchedules,
  type StoredSchedules,
  storeSchedules,
} from './state.ts'

/** @internal */
export const SCHEDULES = {
  services: [strict(setSchedule), deleteSchedule, listSchedules],
  internalServices: [readClock, fire, rewind],
  channelEvents: {
    schedule: applySchedule,
    unschedule: applyUnschedule,
    clock: applyClock,
    fire: applyFire,
    move: applyMove,
  },
  createState: createSchedules,
  snapshot: {
    encodeShared: ({ schedules }) => ({ fields: { schedules: storeSchedules(schedules) } }),
    restoreShared(allQueues, { schedules }) {
      if (schedules !== undefined) allQueues.schedules = restoreSchedules(schedules)
    },
  },
  erase({ queues: { schedules } }, subject) {
    if (subject.kind === 'schedule') forgetSchedule(schedules, subject.schedule, subject.channel)
    if (subject.kind === 'key') forgetSchedules(schedules, subject.channel, subject.key)
    if (subject.kind === 'channel') forgetSchedules(schedules, subject.channel)
  },
  server: { replies: [], tasks: ['fireSchedules'] },
} as const satisfies Feature<object, { schedules?: StoredSchedules | undefined }>
