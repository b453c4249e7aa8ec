/** All services that come with Compasso. To add one, write its file and add it to this list. */

import { LEVELS, NEWEST_LEVEL } from '../protocol/levels.ts'
import { isInternal } from '../protocol/names.ts'
import type { Module } from '../protocol/plugin.ts'
import type { Application, Host, Service, Watch, WriteService } from '../protocol/service.ts'
import { createStorage, type StorageState } from '../protocol/storage.ts'
import { levelEntry } from '../protocol/writes.ts'
import { account, storeHash } from './accounts/account.ts'
import { login } from './accounts/login.ts'
import { online } from './accounts/online.ts'
import { type ChatState, createChat } from './accounts/state.ts'
import { users } from './accounts/users.ts'
import { channel } from './channels/channel.ts'
import { channels } from './channels/channels.ts'
import { history } from './channels/history.ts'
import { message } from './channels/message.ts'
import { publications } from './channels/publications.ts'
import { publish } from './channels/publish.ts'
import { unlessClosed } from './closed.ts'
import { mean } from './course/compute/mean.ts'
import { search } from './course/compute/search.ts'
import { sum } from './course/compute/sum.ts'
import { getHistory, privateHistory } from './course/history.ts'
import { catalog } from './course/music/catalog.ts'
import { play } from './course/music/play.ts'
import { getPlaylist } from './course/music/playlist-get.ts'
import { listPlaylists } from './course/music/playlist-list.ts'
import { addToPlaylist, createPlaylist, deletePlaylist, removeFromPlaylist } from './course/music/playlists.ts'
import { plays } from './course/music/plays.ts'
import { getProfile } from './course/music/profile-get.ts'
import { setProfile } from './course/music/profile-set.ts'
import { createMusic, type MusicState } from './course/music/state.ts'
import { top } from './course/music/top.ts'
import { channelFactsOf } from './ends.ts'
import { guard } from './guard.ts'
import { info } from './info.ts'
import { keyRights } from './key-rights.ts'
import { fromItsLevel, sinceOf } from './levels.ts'
import { CATALOG } from './logs.ts'
import { checkingOutsiders } from './outsiders.ts'
import { type Plugin, readPlugins } from './plugins.ts'
import { withinLimits } from './queues/full.ts'
import { holdsOf } from './queues/holds.ts'
import { QUEUES } from './queues/index.ts'
import { LISTENERS } from './queues/listeners/index.ts'
import { createListeners } from './queues/listeners/state.ts'
import { withoutPolicies } from './queues/set.ts'
import { createQueues } from './queues/snapshot.ts'
import type { Queues, RouteState, Term } from './queues/types.ts'
import { withUploads } from './queues/uploads/commit.ts'
import { raiseLevel } from './raise-level.ts'
import { forgetServed } from './served/forget.ts'
import { serve } from './served/serve.ts'
import { listServed } from './served/services.ts'
import { createServed, type ServedState } from './served/state.ts'
import { captureState, countEntries, restoreState, SNAPSHOT_FORMAT } from './snapshot.ts'
import { eraseAccount } from './storage/account.ts'
import { erasure } from './storage/erase.ts'
import { STORAGE } from './storage/index.ts'

export const SERVICES = [
  login,
  account,
  users,
  channel,
  channels,
  withUploads(withinLimits(publish)),
  message,
  history,
  publications,
  sum,
  mean,
  search,
  info,
  keyRights,
  catalog,
  createPlaylist,
  deletePlaylist,
  addToPlaylist,
  removeFromPlaylist,
  listPlaylists,
  getPlaylist,
  setProfile,
  getProfile,
  play,
  plays,
  top,
] as const

/** The public ones of `STORAGE`. With their types here, the package needs no further files of declarations. */
export const STORAGE_SERVICES = [erasure, eraseAccount] as const

/** Other names of services, which clients of the course's protocol (◆) and of the older RabbitMQ project use. */
export const ALIASES = {
  register_user: login,
  list_channels: channels,
  soma: sum,
  media: mean,
  busca: search,
} as const

/** A plug-in may have a service with the name of one of these, and then wins. */
const REPLACEABLE: readonly Service<State>[] = [checkingOutsiders(getHistory), privateHistory, online]

/** Services that belong together. If a plug-in has one of their names or files, it wins, and the group is off. */
export type Group = { name: string; services: readonly Service<State>[]; watch?: Watch<State> }

const OPTIONAL: readonly Group[] = [
  QUEUES,
  { name: 'workers by name', services: [serve, listServed, forgetServed] },
  STORAGE,
  LISTENERS,
]

export type State = ChatState &
  MusicState &
  RouteState &
  ServedState &
  StorageState & {
    queues: Queues
    term: Term
    /** Plug-in's name → its state. */
    plugins: Record<string, unknown>
  }

/** A host for running the services without a server. */
export const NO_HOST: Host = { server: 'none', version: '0', node: '0', os: 'none', uptimeSeconds: () => 0 }

/**
 * Creates the application that a server or the simulator runs.
 * @param host what `info` returns
 * @param modules the files of SERVICES_DIR
 * @throws {PluginError} if a plug-in is invalid, or uses a name that is already taken
 * @internal
 */
export function createApplication(host: Host = NO_HOST, modules: readonly Module[] = []): Application<State> {
  const fixed: readonly Service<State>[] = [...SERVICES, storeHash]
  const taken = { services: [...fixed.map(({ name }) => name), ...Object.keys(ALIASES)], logs: logsOf(fixed) }
  const plugins = readPlugins(modules, taken)
  const guarded = plugins.flatMap(({ name, services }) =>
    services.map((service) => guard<State>(service, (state) => state.plugins[name])),
  )
  const groups = OPTIONAL.filter((group) => clashOf(group, guarded) === null)
  const others = [...fixed, ...groups.flatMap((group) => (group === STORAGE ? [] : group.services))]
  const chosen = groups.includes(STORAGE)
    ? [...others.map(unlessClosed), ...STORAGE.services]
    : others.map(withoutPolicies)
  const own: Service<State>[] = [...chosen.map(fromItsLevel).map(checkingOutsiders), raiseLevel]
  const all = [...own, ...guarded]
  const services = new Map(all.map((service): [string, Service<State>] => [service.name, service]))
  for (const [alias, service] of Object.entries(ALIASES)) services.set(alias, services.get(service.name)!)
  for (const service of REPLACEABLE) if (!services.has(service.name)) services.set(service.name, service)
  const internal = own.filter(({ name }) => isInternal(name))
  for (const { name } of internal) services.delete(name)
  const folding = all.filter(isWriter).filter((service) => service.apply !== undefined)
  // The level says which later services a server has, so this list never changes.
  const first = chosen.filter(isWriter).filter((service) => sinceOf(service) === LEVELS.first)
  const rules = [levelEntry(LEVELS.first), ...first.map(describeWriter)].sort()
  return {
    services,
    host,
    internal,
    plugins: plugins.length,
    pluginLogs: logsOf(guarded),
    switchedOff: OPTIONAL.flatMap((group) => clashOf(group, guarded) ?? []),
    watch: groups.find(({ watch }) => watch !== undefined)?.watch,
    logs: logsOf(all),
    catalog: CATALOG,
    folds: new Map(folding.map((service) => [service.log, service])),
    writes: [...rules, ...plugins.flatMap(describeWriters)].sort(),
    rules: { knows: NEWEST_LEVEL, holds: false },
    stateCodec: { format: SNAPSHOT_FORMAT, rules, capture: captureState, restore: restoreState },
    compactable: groups.includes(STORAGE)
      ? {
          storage: ({ storage }) => storage,
          holds: holdsOf,
          channels: channelFactsOf,
          barrier: ({ barrier }) => barrier,
          abandonedAt: ({ queues }) => queues.uploads.abandonedAt,
          entries: countEntries,
        }
      : undefined,
    create: () => ({
      level: LEVELS.first,
      ...createChat(),
      ...createMusic(),
      ...createServed(),
      ...createListeners(),
      queues: createQueues(),
      storage: createStorage(),
      barrier: 0,
      plugins: Object.fromEntries(plugins.map(({ name, create }): [string, unknown] => [name, create()])),
    }),
  }
}

/** Adds the services that only a server may call, and that no list of services shows. */
export function withInternal(app: Application<State>): Application<State> {
  const services = new Map(app.services)
  for (const service of app.internal ?? []) services.set(service.name, service)
  return { ...app, services }
}

/** Why a group is off, or null. */
function clashOf(group: Group, ofPlugins: readonly Service<State>[]): string | null {
  // A plug-in may be older than a service that its group has gained. It then replaces only that one.
  const gainedSince = group === QUEUES ? LEVELS.first + 1 : group === STORAGE ? LEVELS.terms : Number.POSITIVE_INFINITY
  const needed = group.services.filter((one) => one.ack === 'stateless' || sinceOf(one) < gainedSince)
  const service = ofPlugins.find((one) => needed.some(({ name }) => name === one.name))
  const log = logsOf(ofPlugins).find((one) => logsOf(group.services).includes(one))
  if (service === undefined && log === undefined) return null
  const taken = service === undefined ? `the file ${log}.jsonl` : `the service ${service.name}`
  return `${group.name} are switched off, because a plug-in has ${taken}`
}

const isWriter = (service: Service<State>): service is WriteService<State> => 'log' in service
const logsOf = (services: readonly Service<State>[]): string[] =>
  [...new Set(services.filter(isWriter).map(({ log }) => log))].sort()

const describeWriter = ({ name, log }: { name: string; log: string }): string => `${name} (${log}.jsonl)`

/** Includes the digest of the plug-in's file, because two versions of it might apply an event differently. */
const describeWriters = ({ file, sha256, services }: Plugin): string[] =>
  services.flatMap((service) =>
    'log' in service ? [`${describeWriter(service)} of ${file} ${sha256.slice(0, 12)}`] : [],
  )
