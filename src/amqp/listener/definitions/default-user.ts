/** With a definitions file, RabbitMQ makes no default user. Compasso does, so a forgotten password may work. */

import type { Config } from '../../../platform/config/config.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'

const UNLIKE_RABBITMQ = 'although RabbitMQ makes no default user when it loads definitions'

/** @returns a note if somebody whom the file does not name can log in */
export function noteDefaultUser(
  file: Data,
  { amqpDefaults, access }: Pick<Config, 'amqpDefaults' | 'access'>,
): string[] {
  const listed = Array.isArray(file.users) ? file.users.filter(isMap).map(({ name }) => name) : []
  const hasVariables = (amqpDefaults.user ?? amqpDefaults.password) !== undefined
  const name = amqpDefaults.user ?? 'guest'
  if (hasVariables && !listed.includes(name))
    return [
      `the user ${quote(name)} is an administrator, ${UNLIKE_RABBITMQ}; unset RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS, or add the user to the file`,
    ]
  const admitsGuest = listed.length === 0 && access !== 'keys'
  return admitsGuest ? [`"guest" can log in with all rights, ${UNLIKE_RABBITMQ}; add a user to the file`] : []
}
