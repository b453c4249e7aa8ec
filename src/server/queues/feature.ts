/**
 * The types of the server's half of a feature of the queues. Services may not use files or timers. So the entry of a
 * feature in services/queues only declares which replies the server completes and which background tasks it runs, and
 * the folder of the same name here implements them. features.ts lists these halves.
 */
import type { Feature } from '../../services/queues/feature.ts'
import type { ServerContext } from '../context.ts'
import type { Answering, ServiceReplier } from './answering.ts'
import type { Task, TaskHost } from './tasks.ts'

/** What a feature may use of its server. `now` gives the time on which the servers agree. */
export type FeatureHost = TaskHost &
  Answering & { now(): number; logger: ServerContext['logger']; standingOf: ServerContext['standingOf'] }

type ReplierOfEach<Services> = { readonly [Index in keyof Services]: ServiceReplier<Services[Index]> }

/** One replier for each service, and one task for each name, that the feature's entry declares under `server`. */
export type ServerHalf<Entry extends Required<Pick<Feature, 'server'>>> = {
  replies: ReplierOfEach<Entry['server']['replies']>
  tasks: Record<Entry['server']['tasks'][number], Task>
}
