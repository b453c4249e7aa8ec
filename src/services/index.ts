/**
 * The list of the modules whose services come with Compasso. A service is a named operation that clients can call, and
 * a module is a folder of services with its part of the state that the servers replicate. The product's modules are
 * `accounts`, `channels`, `jobs` (the folder `queues`), `served` and `storage`, and `course` has what only the
 * distributed-systems course needs. application.ts joins the modules and the user's plug-ins into the application that
 * a server runs.
 */

import type { Module } from '../protocol/plugin.ts'
import type { Application, Host } from '../protocol/service.ts'
import { createStorage, type StorageState } from '../protocol/storage.ts'
import { FIRST_QUEUE_SERVICES, FIRST_STORAGE_SERVICES } from '../upgrade/first-services.ts'
import { OLDEST_LEVEL } from '../upgrade/levels.ts'
import { ACCOUNTS } from './accounts/index.ts'
import type { AccountState } from './accounts/state.ts'
import { type ActorChecks, createActorChecks } from './actors.ts'
import { assembleApplication, type BuiltIns, NO_HOST } from './application.ts'
import { CHANNELS } from './channels/index.ts'
import type { ChannelState } from './channels/state.ts'
import { COURSE } from './course/index.ts'
import type { MusicState } from './course/music/state.ts'
import { info } from './info.ts'
import { keyRights } from './key-rights.ts'
import { QUEUES as JOBS } from './queues/index.ts'
import { LISTENERS } from './queues/listeners/index.ts'
import { createListeners } from './queues/listeners/state.ts'
import { withinLimits } from './queues/publish-limit.ts'
import { createQueues } from './queues/snapshot.ts'
import type { Queues, RouteState, Term } from './queues/types.ts'
import { withUploads } from './queues/uploads/commit.ts'
import { SERVED } from './served/index.ts'
import { createServed, type ServedState } from './served/state.ts'
import { eraseAccount } from './storage/account.ts'
import { erasure } from './storage/erase.ts'
import { STORAGE } from './storage/index.ts'

/** @internal */
export { NO_HOST, withInternal } from './application.ts'

/** The public services that every server has. No plug-in may use one of their names. */
export const SERVICES = [
  ...ACCOUNTS.services,
  // A channel's messages are the jobs of its queues, so `publish` obeys their limits and accepts their uploads.
  ...CHANNELS.servicesWith(withUploads(withinLimits(CHANNELS.publish))),
  ...COURSE.computeServices,
  info,
  keyRights,
  ...COURSE.musicServices,
] as const

/** The public services of `STORAGE`. With their types here, the package needs no further files of declarations. */
export const STORAGE_SERVICES = [erasure, eraseAccount] as const

/** Maps each alternative name of a service to that service. */
export const ALIASES = COURSE.aliases

/** The state that the servers replicate. */
export type State = AccountState &
  ChannelState &
  MusicState &
  RouteState &
  ServedState &
  StorageState & {
    queues: Queues
    term: Term
    /** The state of each plug-in, by the plug-in's name. */
    plugins: Record<string, unknown>
  }

const BUILT_INS: BuiltIns<State> = {
  fixed: [...SERVICES, ...ACCOUNTS.internal],
  aliases: ALIASES,
  replaceable: [...COURSE.replaceable, ...ACCOUNTS.replaceable],
  optional: [
    { group: JOBS, essential: FIRST_QUEUE_SERVICES },
    { group: SERVED },
    { group: STORAGE, essential: FIRST_STORAGE_SERVICES },
    { group: LISTENERS },
  ],
  createState: (plugins) => ({
    level: OLDEST_LEVEL,
    ...ACCOUNTS.createState(),
    ...CHANNELS.createState(),
    ...COURSE.createState(),
    ...createServed(),
    ...createListeners(),
    queues: createQueues(),
    storage: createStorage(),
    barrier: 0,
    plugins,
  }),
}

/** @internal The checks of the user name under which a request acts. */
export const ACTORS: ActorChecks<State> = createActorChecks<State>(COURSE.authors)

/**
 * Creates the application that a server or the simulator runs.
 * @param host the facts that the service `info` returns
 * @param pluginFiles the loaded files of SERVICES_DIR
 * @throws {PluginError} if a plug-in is invalid, or uses a name that is already taken
 * @internal
 */
export const createApplication = (host: Host = NO_HOST, pluginFiles: readonly Module[] = []): Application<State> =>
  assembleApplication(BUILT_INS, host, pluginFiles)
