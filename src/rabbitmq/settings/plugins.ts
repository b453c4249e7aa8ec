/** Finds the plug-ins that RabbitMQ would enable. */
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { read } from './files.ts'
import { isPresent, type Note, pathOf } from './read.ts'
import { hasNoTerm, parseTerm, textsOf } from './terms.ts'

/** scripts/container/bin/rabbitmq-plugins has the same list. */
const BUILT_IN = /^rabbitmq_(management(_agent)?|web_dispatch|delayed_message_exchange|prometheus)$/

/**
 * As in RabbitMQ, its variable replaces the file. Bitnami's variable adds to either.
 * @throws {StartError}
 */
export function readPlugins(env: Environment, folder: string, note: Note): string[] {
  const file = pathOf(env, 'ENABLED_PLUGINS_FILE', join(folder, 'enabled_plugins'))
  const namesIn = (variable: string): [string, string[]] => [variable, env[variable]?.match(/\w+/g) ?? []]
  const lists: [string, string[]][] = [
    env.RABBITMQ_ENABLED_PLUGINS ? namesIn('RABBITMQ_ENABLED_PLUGINS') : [file, readList(file, note)],
    namesIn('RABBITMQ_PLUGINS'),
  ]
  for (const [where, names] of lists)
    for (const name of names) if (!BUILT_IN.test(name)) note(`${where}: Compasso does not have the plug-in ${name}`)
  return lists.flatMap(([, names]) => names)
}

function readList(file: string, note: Note): string[] {
  const text = isPresent(file, note) ? read(file) : ''
  const names = hasNoTerm(text) ? [] : textsOf(parseTerm(text))
  if (names === undefined) throw new StartError(`${file}: expected a list such as [rabbitmq_management].`)
  return names
}
