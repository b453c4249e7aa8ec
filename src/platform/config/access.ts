/** What follows from ACCESS, together with the defined users and the age of the cluster. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { firstLevelOf, LEVELS } from '../../protocol/levels.ts'
import { MARKS } from '../../protocol/stored-definitions.ts'
import type { Config } from './config.ts'
import { hasStoredMark, serverDirectories } from './stored-marks.ts'

/** The files of a server's directory that may name its cluster, for both engines and layouts. */
const NAMING_FILES = ['server.json', 'log.json', 'cluster.json'].flatMap((name) => [join('private', name), name])

/** Only a container's entry point sets this variable (node/default-access.ts). */
export const LEFT_OPEN = 'COMPASSO_LEFT_OPEN'

/** Whether a cluster with defined users is open only because an older release has founded it. */
export const isLeftOpen = (): boolean => process.env[LEFT_OPEN] === '1'

/** Only a container's entry point sets this variable (node/rabbitmq-settings/cluster.ts). */
export const KEY_OF_COOKIE = 'COMPASSO_KEY_OF_COOKIE'

/** Whether the cluster's key comes from an Erlang cookie. Many are public, because RabbitMQ's clients meet none. */
export const hasKeyOfCookie = (): boolean => process.env[KEY_OF_COOKIE] === '1'

export const checksLogins = ({ access }: Pick<Config, 'access'>): boolean => access === 'keys' || access === 'passwords'

/** It does not read the definitions, which may have no users. */
export const mayDefineUsers = ({ amqpDefaults: { user, password, conf }, amqpDefinitions }: Config): boolean =>
  (user ?? password ?? conf?.entries?.users[0] ?? amqpDefinitions) !== null

const hadUsers = new Map<string, boolean>()

/** Whether an earlier start in this folder has defined users, which the cluster keeps if this one has none. */
export function hasStoredUsers(dataDir: string): boolean {
  if (!hadUsers.has(dataDir)) hadUsers.set(dataDir, hasStoredMark(dataDir, MARKS.hadUsers))
  return hadUsers.get(dataDir)!
}

/** Whether the cluster's own clients must show their key to the brokers. Without it, they save the encryption. */
export const needsOwnKey = ({ access, brokerUrls }: Config): boolean =>
  access === 'keys' || (access === 'passwords' && !brokerUrls.every((url) => /^tcp:\/\/127\.[\d.]+:/.test(url)))

/**
 * Whether a scrape from another host needs the monitoring token to see AMQP queues. Older clusters' scrapers have none.
 */
export const hidesAmqpMetrics = (config: Config): boolean =>
  config.access === 'passwords' ||
  (config.access === 'keys' &&
    (mayDefineUsers(config) || hasStoredUsers(config.dataDir)) &&
    !isOfOlderRelease(config.dataDir))

/**
 * Whether a release without ACCESS=passwords has founded the cluster of a data folder. A cluster's identity has its
 * first feature level, also after an upgrade or a restore. In doubt, the answer is no.
 */
export function isOfOlderRelease(dataDir: string): boolean {
  const clusters = serverDirectories(dataDir).flatMap(clusterIn)
  return clusters.length > 0 && clusters.every((cluster) => firstLevelOf(cluster) < LEVELS.declaredChannels)
}

const clusterIn = (directory: string): string[] =>
  NAMING_FILES.flatMap((file) =>
    orNone(() => /"cluster":\s*"([\w-]+)"/.exec(readFileSync(join(directory, file), 'utf8'))?.slice(1) ?? []),
  )

function orNone(read: () => string[]): string[] {
  try {
    return read()
  } catch {
    return []
  }
}
