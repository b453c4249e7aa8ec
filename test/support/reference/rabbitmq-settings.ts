/** docs/reference/rabbitmq-settings.md. */
import { KEYS } from '../../../src/rabbitmq/settings/keys.ts'
import type { Row } from '../../../src/rabbitmq/settings/rows.ts'
import { VARIABLES } from '../../../src/rabbitmq/settings/variables.ts'
import { code, page, table, wrap } from './markdown.ts'

const SECTIONS: readonly [Row['sort'], title: string, introduction: string, column: string][] = [
  ['honoured', 'Honoured', "These have RabbitMQ's meaning. Queues that exist keep their type.", 'meaning'],
  [
    'refused',
    'Refused',
    'Ignoring these would open access, so the container does not start unless their value restricts nothing. A port that takes only TLS needs `LISTENER_CERT_FILE`.',
    'in Compasso',
  ],
  ['lacking', 'Lacking', 'The container starts without these, and its log says what differs.', 'in Compasso'],
  ['harmless', 'Harmless', 'No message, right or queue depends on these. The log names each.', 'why'],
]

export function renderRabbitSettings(): string {
  return page('src/rabbitmq/settings', "RabbitMQ's settings", [
    wrap(`This page sorts the keys of \`rabbitmq.conf\` and the variables of RabbitMQ 3.8 to 4.4, for a container
      [in place of its image](rabbitmq-image.md). \`$name\` stands for one part of a key, and \`*\` for the rest of any
      name that has no row of its own.`),
    ...SECTIONS.flatMap(([sort, title, introduction, column]) => {
      const rows = [...KEYS, ...VARIABLES].filter((row) => row.sort === sort)
      const cells = rows.map(({ names, text }) => [names.map(code).join(', '), text])
      return [`## ${title}`, wrap(introduction), table(['setting', column], cells)]
    }),
  ])
}
