/** What follows from ACCESS, together with the defined users. */

import { CLOSING_MARKS, MARKS } from '../../protocol/stored-definitions.ts'
import { Door } from '../base/door.ts'
import type { Config } from './config.ts'
import { hasClosedNote, hasStoredMark } from './stored-marks.ts'

/** Only a container's entry point sets this variable (rabbitmq/settings/cluster.ts). */
export const KEY_OF_COOKIE = 'COMPASSO_KEY_OF_COOKIE'

/** Whether the cluster's key comes from an Erlang cookie. Many are public, because RabbitMQ's clients meet none. */
export const hasKeyOfCookie = (): boolean => process.env[KEY_OF_COOKIE] === '1'

/** It does not read the definitions, which may have no users. */
export const mayDefineUsers = ({ amqpDefaults: { user, password, conf }, amqpDefinitions }: Config): boolean =>
  (user ?? password ?? conf?.entries?.users[0] ?? amqpDefinitions) !== null

const hadUsers = new Map<string, boolean>()

/** Whether an earlier start in this folder has defined users, which the cluster keeps if this one has none. */
export function hasStoredUsers(dataDir: string): boolean {
  if (!hadUsers.has(dataDir)) hadUsers.set(dataDir, hasStoredMark(dataDir, MARKS.hadUsers))
  return hadUsers.get(dataDir)!
}

/** Whether the cluster is closed exactly if it lacks the built-in `guest`. That is the default, and ACCESS=passwords. */
export const followsGuest = ({ access }: Pick<Config, 'access'>): boolean => access === null || access === 'passwords'

/**
 * Whether the variables or the data folder tell that `guest` is gone, as far as that is cheap to find out. A definitions
 * file is left to the roles that read it.
 */
const isKnownClosed = (config: Config): boolean =>
  config.startsClosed || mayDefineUsers({ ...config, amqpDefinitions: null }) || hasClosedNote(config.dataDir)

export function createDoor(config: Config): Door {
  if (config.access === 'open') return new Door('always open')
  return new Door(config.access === 'keys' || isKnownClosed(config) ? 'closed' : 'open')
}

/** It searches a folder in which no server has left its note yet, such as a restored one. */
export const hasLostGuest = (dataDir: string): boolean =>
  hasClosedNote(dataDir) || hasStoredMark(dataDir, ...CLOSING_MARKS)

/** With ACCESS=keys, whether a scrape needs the monitoring token to see AMQP queues. */
export const hidesAmqpMetrics = (config: Config): boolean =>
  config.access === 'keys' && (mayDefineUsers(config) || hasStoredUsers(config.dataDir))
