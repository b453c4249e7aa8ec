/**
 * The list of the caps of the replicated state. A cap is a limit that fills up over time, such as the number of queues.
 * Each entry says how to measure its use and its limit, who uses how much of it (`users`), and what an operator can do.
 * The server's warnings, its metrics, `compasso doctor` and the reference are made from this list, while the services
 * themselves enforce the limits. `queues.accepted` is the setting JOBS_IN_MEMORY, from which most limits on jobs are
 * derived. server/caps.ts and amqp/listener/caps.ts have the other caps.
 */

import { byPattern, type Cap } from '../protocol/caps.ts'
import { FROZEN } from '../protocol/frozen.ts'
import { LIMITS } from '../protocol/limits.ts'
import { CAPACITY } from './capacity.ts'
import type { State } from './index.ts'
import { nonEmptyQueues } from './queues/activity.ts'
import { countBlocked, countUnparkedTimers, maxDelayed, maxIdle, maxOtherNames } from './queues/admission.ts'
import { countJobBytes, jobBytesOf, maxJobBytes } from './queues/job-bytes.ts'
import { bytesOf } from './queues/listeners/state.ts'
import { countReady, urgentFullAt } from './queues/memory-limits.ts'
import { countIds, countOtherNames, maxIds } from './queues/name-keeping.ts'
import { countLinks, linksOf } from './queues/steps/links.ts'
import type { Queue, Route } from './queues/types.ts'
import { senderOf } from './queues/uploads/shares.ts'
import { maxWaitRows, rowsOf } from './queues/waits/shares.ts'

const byQueue =
  (amountOf: (queue: Queue) => number) =>
  ({ queues }: State): [string, number][] =>
    Array.from(queues.byName, ([name, queue]) => [`queue ${name}`, amountOf(queue)])

/** For a limit that applies to each queue separately: the use is that of the fullest queue. */
const ofLargestQueue = (amountOf: (queue: Queue) => number): Pick<Cap<State>, 'used' | 'users'> => ({
  used: ({ queues }) => Math.max(0, ...Array.from(nonEmptyQueues(queues), amountOf)),
  users: byQueue(amountOf),
})

/**
 * Counts the jobs in memory (`entries`). Ready jobs count only if they have a priority (`urgent`). When memory fills, a
 * queue leaves its other ready jobs on disk, so they are no reason for a warning.
 */
function countInMemory({ queues }: State): number {
  let count = queues.entries
  for (const queue of nonEmptyQueues(queues)) count -= Math.max(0, countReady(queue) - queue.jobs.urgent)
  return count
}

const ownerOf = ({ channel }: Route): string => (channel === undefined ? 'the set of exchanges' : `channel ${channel}`)

const DELETE_SCHEDULES = 'delete unused ones with compasso schedule delete'
const DELETE_ROUTES = 'delete unused durable AMQP queues, exchanges and bindings, which compasso amqp lists'

export const STATE_CAPS: readonly Cap<State>[] = [
  {
    name: 'jobs',
    what: 'jobs in memory',
    used: countInMemory,
    limit: urgentFullAt,
    users: byQueue(({ jobs }) => jobs.sizeInMemory),
    remedy: 'start workers for that queue, or use compasso queue drop',
  },
  {
    name: 'dead_jobs',
    what: 'dead jobs of one queue',
    ...ofLargestQueue(({ dead }) => dead),
    limit: ({ queues }) => maxIdle(queues),
    remedy: 'use compasso queue retry or drop with --dead, or let them expire with queue set --dead-keep',
  },
  {
    // A blocked job waits for an earlier job with the same key.
    name: 'blocked_jobs',
    what: 'jobs behind the keys of one queue',
    ...ofLargestQueue(countBlocked),
    limit: ({ queues }) => maxIdle(queues),
    remedy: 'start workers, raise --per-key, or retry or drop the dead jobs that block them',
  },
  {
    name: 'delayed_jobs',
    what: 'delayed jobs of one queue',
    ...ofLargestQueue(countUnparkedTimers),
    limit: ({ queues }) => maxDelayed(queues),
    remedy: 'use compasso queue drop, or raise JOBS_IN_MEMORY',
  },
  {
    // A step is a job that a parent job has added and awaits, and a link is the record that ties the two together.
    name: 'links',
    what: 'links of steps',
    used: ({ queues }) => countLinks(queues),
    limit: ({ queues }) => queues.accepted,
    users: byQueue(linksOf),
    remedy: 'retry or drop dead parents with compasso queue, or raise JOBS_IN_MEMORY',
  },
  {
    name: 'waits',
    what: 'records of waiting workflows',
    used: ({ queues }) => queues.waiting.rows,
    limit: ({ queues }) => maxWaitRows(queues),
    users: byQueue(rowsOf),
    remedy: 'signal or drop parked and dead jobs with compasso queue, or raise JOBS_IN_MEMORY',
  },
  {
    name: 'workflow_ids',
    what: 'ids of open workflows',
    used: ({ queues }) => queues.naming.ids,
    limit: ({ queues }) => maxIds(queues),
    users: byQueue(countIds),
    remedy: 'start workers, drop workflows with compasso queue, or raise JOBS_IN_MEMORY',
  },
  {
    name: 'kept_names',
    what: 'old dedupe names that open jobs keep',
    used: ({ queues }) => queues.naming.others,
    limit: ({ queues }) => maxOtherNames(queues),
    users: byQueue(countOtherNames),
    remedy: 'start workers, drop jobs with compasso queue, or raise JOBS_IN_MEMORY',
  },
  {
    name: 'job_bytes',
    what: 'bytes of all jobs in memory',
    used: ({ queues }) => countJobBytes(queues),
    limit: ({ queues }) => maxJobBytes(queues),
    users: (state) => byQueue((queue) => jobBytesOf(state.queues, queue))(state),
    remedy: 'start workers, drop jobs with compasso queue, or give the servers more memory',
  },
  {
    name: 'uploads',
    what: 'open uploads',
    used: ({ queues }) => queues.uploads.open.size,
    limit: () => LIMITS.large.uploads,
    users: ({ queues }) => Array.from(queues.uploads.open.values(), (upload) => [senderOf(upload), 1]),
    remedy: 'stop the program that leaves them open; idle ones end by themselves',
  },
  {
    name: 'queues',
    what: 'queues',
    used: ({ queues }) => queues.byName.size,
    limit: () => CAPACITY.queues,
    users: ({ queues }) => byPattern(queues.byName.keys()),
    remedy: 'delete unused ones with compasso queue delete',
  },
  {
    name: 'policies',
    what: 'retention policies',
    used: ({ storage }) => storage.policies.channels.size,
    limit: () => CAPACITY.askedPolicies,
    users: ({ storage }) => byPattern(storage.policies.channels.keys()),
    remedy: 'remove unused ones with compasso keep CHANNEL --unset',
  },
  {
    name: 'schedules',
    what: 'schedules',
    used: ({ queues }) => queues.schedules.byId.size,
    limit: () => FROZEN.schedules,
    users: ({ queues }) => Array.from(queues.schedules.byId.values(), ({ channel }) => [`channel ${channel}`, 1]),
    remedy: DELETE_SCHEDULES,
  },
  {
    name: 'schedule_bytes',
    what: 'bytes of schedules',
    used: ({ queues }) => queues.schedules.bytes,
    limit: () => FROZEN.scheduleBytes,
    users: ({ queues }) =>
      Array.from(queues.schedules.byId.values(), ({ channel, json }) => [
        `channel ${channel}`,
        Buffer.byteLength(json),
      ]),
    remedy: DELETE_SCHEDULES,
  },
  {
    // A route is something that the AMQP listener has stored, such as an exchange or a binding.
    name: 'routes',
    what: 'stored AMQP routes',
    used: ({ routes }) => routes.size,
    limit: () => FROZEN.routes.count,
    users: ({ routes }) => Array.from(routes.values(), (route) => [ownerOf(route), 1]),
    remedy: DELETE_ROUTES,
  },
  {
    name: 'route_bytes',
    what: 'bytes of stored AMQP routes',
    used: ({ routeBytes }) => routeBytes,
    limit: () => FROZEN.routes.bytes,
    users: ({ routes }) => Array.from(routes, ([name, route]) => [ownerOf(route), bytesOf(name, route.json)]),
    remedy: DELETE_ROUTES,
  },
  {
    name: 'rpc_names',
    what: 'names of RPC services',
    used: ({ served }) => served.length,
    limit: () => FROZEN.served.names,
    users: ({ served }) => byPattern(served.map(({ name }) => name)),
    remedy: 'free unused ones with compasso call service:forget name=NAME',
  },
  {
    name: 'erasures',
    what: 'open erasures',
    // The limit applies to the erasures of operators and to those of users separately, so the larger count matters.
    used({ storage: { open } }) {
      const byUsers = open.filter(({ byUser }) => byUser).length
      return Math.max(byUsers, open.length - byUsers)
    },
    limit: () => FROZEN.storage.openErasures,
    remedy: 'start the server for which compasso storage says that they wait, or remove it with compasso forget',
  },
]
