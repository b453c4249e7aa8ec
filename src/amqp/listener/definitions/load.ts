/** Gives a starting listener its definitions, or ends it. */
import { createHmac } from 'node:crypto'
import { commandName } from '../../../platform/base/installation.ts'
import { hasStoredUsers } from '../../../platform/config/access.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { noteDefaultUser } from './default-user.ts'
import type { Definitions } from './definitions.ts'
import { DefinitionsError, readDefinitionsFile } from './file.ts'
import { parseDefinitions } from './parse.ts'
import type { Settings } from './stored/merge.ts'

const MOST_LINES = 20

export const settingsOf = ({ items }: Definitions, { amqpDefinitions, amqpDefaults }: Config): Settings => ({
  items,
  hasFile: amqpDefinitions !== null,
  withoutPassword: amqpDefaults.password === undefined ? amqpDefaults.user : undefined,
})

/** For a process that only checks logins, and so goes on if the definitions cannot be used. */
export function readSettings(config: Config): { settings: Settings; file: Data } | { problem: string } {
  let file: Data = {}
  try {
    if (config.amqpDefinitions !== null) file = readDefinitionsFile(config.amqpDefinitions)
  } catch (error) {
    if (error instanceof DefinitionsError) return { problem: error.message }
    throw error
  }
  const definitions = parseDefinitions(file, config.amqpDefaults)
  const [problem] = definitions.problems
  return problem === undefined ? { settings: settingsOf(definitions, config), file } : { problem }
}

/** By `digest`, `doctor` sees whether all listeners have the same. It is missing if nothing is defined. */
export function loadDefinitions(context: RoleContext): Definitions & { digest?: string } {
  const { config, logger, clusterKey, fatal } = context
  const { amqpDefinitions: path, amqpDefaults } = config
  let file: Data = {}
  try {
    if (path !== null) file = readDefinitionsFile(path)
  } catch (error) {
    if (!(error instanceof DefinitionsError)) throw error
    fatal(`AMQP_DEFINITIONS: ${error.message}`)
  }
  const definitions = parseDefinitions(file, amqpDefaults)
  const { problems, notes } = definitions
  const keepsStored = (): boolean => definitions.users.size === 0 && hasStoredUsers(config.dataDir)
  if (path !== null && !keepsStored()) notes.unshift(...noteDefaultUser(file, config))
  const more = (count: number): string => `${commandName()} amqp check ${path} lists ${count} more`
  if (problems.length > 0)
    fatal(`AMQP_DEFINITIONS: ${problems[0]}${problems.length > 1 ? `; ${more(problems.length - 1)}` : ''}`)
  for (const note of notes.slice(0, MOST_LINES)) logger.warn(`AMQP_DEFINITIONS: ${note}`)
  if (notes.length > MOST_LINES) logger.warn(`AMQP_DEFINITIONS: ${more(notes.length - MOST_LINES)}`)
  const text = JSON.stringify([file, amqpDefaults])
  if (text === '[{},{}]') return definitions
  const digest = createHmac('sha256', clusterKey.secretFor('listeners')).update(text).digest('hex').slice(0, 16)
  return { ...definitions, digest }
}
