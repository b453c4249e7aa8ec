/** What follows from ACCESS, together with the defined users. */
import { MARKS } from '../../protocol/stored-definitions.ts'
import type { Config } from './config.ts'
import { hasStoredMark } from './stored-marks.ts'

/** Only a container's entry point sets this variable (rabbitmq/settings/cluster.ts). */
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

/** Whether a scrape from another host needs the monitoring token to see AMQP queues. */
export const hidesAmqpMetrics = (config: Config): boolean =>
  config.access === 'passwords' ||
  (config.access === 'keys' && (mayDefineUsers(config) || hasStoredUsers(config.dataDir)))
