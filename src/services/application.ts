/**
 * Joins Compasso's built-in services (listed in index.ts) and the user's plug-ins into one `Application`, which is all
 * that the replication core knows of them. A write service appends events to a log, which is a public `.jsonl` file,
 * and its `apply` changes the replicated state. This file settles clashes of names between plug-ins and built-in
 * services, and wraps each built-in service in the checks that all of them share.
 */

import { NEWEST_LEVEL } from '../protocol/levels.ts'
import { isInternal } from '../protocol/names.ts'
import type { Module } from '../protocol/plugin.ts'
import type { Application, Host, Service, Watch, WriteService } from '../protocol/service.ts'
import { levelEntry } from '../protocol/writes.ts'
import { FIRST_SERVICES } from '../upgrade/first-services.ts'
import { OLDEST_LEVEL } from '../upgrade/levels.ts'
import { unlessClosed } from './closed.ts'
import { channelFactsOf } from './ends.ts'
import { guard } from './guard.ts'
import { fromItsLevel } from './levels.ts'
import { CATALOG } from './logs.ts'
import { type Plugin, readPlugins } from './plugins.ts'
import { pinnedLinesOf } from './queues/pinned-lines.ts'
import { withoutPolicies } from './queues/set.ts'
import { raiseLevel } from './raise-level.ts'
import { captureState, countEntries, type OwnState, restoreState, SNAPSHOT_FORMAT } from './snapshot.ts'
import { STORAGE } from './storage/index.ts'

type StateWithPlugins = OwnState & { plugins: Record<string, unknown> }

/** Services that only work together. If a plug-in has one of their names or logs, the whole group is switched off. */
type OptionalGroup<State> = {
  group: { name: string; services: readonly Service<State>[]; watch?: Watch<State> }
  /**
   * A plug-in with the name of another service of the group replaces only that service. All are essential by default.
   */
  essential?: readonly string[]
}

/** @internal */
export type BuiltIns<State> = {
  /** A plug-in that has the name or the log of one of these is an error. */
  fixed: readonly Service<State>[]
  /** Alternative names of fixed services. */
  aliases: Readonly<Record<string, { name: string }>>
  /** Read services that a plug-in's service of the same name replaces. */
  replaceable: readonly Service<State>[]
  optional: readonly OptionalGroup<State>[]
  /** Creates the state before the first event. */
  createState(pluginStates: Record<string, unknown>): State
}

/** A host for running the services without a server. */
export const NO_HOST: Host = { server: 'none', version: '0', node: '0', os: 'none', uptimeSeconds: () => 0 }

/**
 * @throws {PluginError} if a plug-in is invalid, or uses a name that is already taken
 * @internal
 */
export function assembleApplication<State extends StateWithPlugins>(
  { fixed, aliases, replaceable, optional, createState }: BuiltIns<State>,
  host: Host,
  pluginFiles: readonly Module[],
): Application<State> {
  const reserved = { services: [...fixed.map(({ name }) => name), ...Object.keys(aliases)], logs: logsOf(fixed) }
  const plugins = readPlugins(pluginFiles, reserved)
  const pluginServices = plugins.flatMap(({ name, services }) =>
    services.map((service) => guard<State>(service, (state) => state.plugins[name])),
  )

  const groups = optional.filter((entry) => whySwitchedOff(entry, pluginServices) === null).map(({ group }) => group)
  const hasStorage = groups.includes(STORAGE)
  const besideStorage = [...fixed, ...groups.flatMap((group) => (group === STORAGE ? [] : group.services))]
  // `STORAGE` has the erasures and retention policies. With it, `unlessClosed` refuses writes that name something which
  // is being erased. Without it, `withoutPolicies` refuses a queue that asks for a retention policy.
  const enabled: readonly Service<State>[] = hasStorage
    ? [...besideStorage.map(unlessClosed), ...STORAGE.services]
    : besideStorage.map(withoutPolicies)
  // Refuse each service below its feature level.
  const builtIn: Service<State>[] = [...enabled.map(fromItsLevel), raiseLevel]
  const allServices = [...builtIn, ...pluginServices]

  // Of two services with one name the later wins, so a plug-in replaces a built-in service.
  const services = new Map(allServices.map((service): [string, Service<State>] => [service.name, service]))
  for (const [alias, service] of Object.entries(aliases)) services.set(alias, services.get(service.name)!)
  for (const service of replaceable) if (!services.has(service.name)) services.set(service.name, service)
  const internal = builtIn.filter(({ name }) => isInternal(name))
  for (const { name } of internal) services.delete(name)

  const applying = allServices.filter(isWriter).filter((service) => service.apply !== undefined)
  // Servers compare this list to see whether they can work together. It must stay the same across releases, so it has
  // only the first services. The level in force says which later services a server has.
  const firstWriters = enabled.filter(isWriter).filter(({ name }) => FIRST_SERVICES.includes(name))
  const builtInWrites = [levelEntry(OLDEST_LEVEL), ...firstWriters.map(describeWriter)].sort()
  return {
    services,
    host,
    internal,
    plugins: plugins.length,
    pluginLogs: logsOf(pluginServices),
    switchedOff: optional.flatMap((entry) => whySwitchedOff(entry, pluginServices) ?? []),
    watch: groups.find(({ watch }) => watch !== undefined)?.watch,
    logs: logsOf(allServices),
    catalog: CATALOG,
    // For each log, the service whose `apply` handles its events.
    folds: new Map(applying.map((service) => [service.log, service])),
    writes: [...builtInWrites, ...plugins.flatMap(describeWriters)].sort(),
    // The newest feature level that this release knows. `holds` would keep the cluster from raising its level.
    rules: { knows: NEWEST_LEVEL, holds: false },
    stateCodec: { format: SNAPSHOT_FORMAT, rules: builtInWrites, capture: captureState, restore: restoreState },
    // What a compaction of the log files reads from the state. `holds` gives the lines that queues still need.
    compactable: hasStorage
      ? {
          storage: ({ storage }) => storage,
          holds: pinnedLinesOf,
          channels: channelFactsOf,
          queues: ({ queues }) =>
            [...queues.byName.values()].map(({ name, channel, since }) => [name, channel.name, since]),
          barrier: ({ barrier }) => barrier,
          abandonedAt: ({ queues }) => queues.uploads.abandonedAt,
          entries: countEntries,
        }
      : undefined,
    create: () =>
      createState(Object.fromEntries(plugins.map(({ name, create }): [string, unknown] => [name, create()]))),
  }
}

/** Adds the services that only a server may call, and that no list of services shows. */
export function withInternal<State>(app: Application<State>): Application<State> {
  const services = new Map(app.services)
  for (const service of app.internal ?? []) services.set(service.name, service)
  return { ...app, services }
}

/** Returns the sentence that tells the operator why a group is switched off, or null if the group is on. */
function whySwitchedOff<State>(
  { group, essential = group.services.map(({ name }) => name) }: OptionalGroup<State>,
  pluginServices: readonly Service<State>[],
): string | null {
  const clashingService = pluginServices.find(({ name }) => essential.includes(name))
  const clashingLog = logsOf(pluginServices).find((log) => logsOf(group.services).includes(log))
  if (clashingService === undefined && clashingLog === undefined) return null
  const clash = clashingService === undefined ? `the file ${clashingLog}.jsonl` : `the service ${clashingService.name}`
  return `${group.name} are switched off, because a plug-in has ${clash}`
}

const isWriter = <State>(service: Service<State>): service is WriteService<State> => 'log' in service

const logsOf = <State>(services: readonly Service<State>[]): string[] =>
  [...new Set(services.filter(isWriter).map(({ log }) => log))].sort()

const describeWriter = ({ name, log }: { name: string; log: string }): string => `${name} (${log}.jsonl)`

const SHORT_DIGEST_LENGTH = 12

/** Includes the digest of the plug-in's file, because two versions of it might apply an event differently. */
const describeWriters = ({ file, sha256, services }: Plugin): string[] =>
  services.flatMap((service) =>
    'log' in service ? [`${describeWriter(service)} of ${file} ${sha256.slice(0, SHORT_DIGEST_LENGTH)}`] : [],
  )
