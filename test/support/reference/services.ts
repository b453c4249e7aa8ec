/**
 * docs/reference/services.md, from the definitions of the services. The types of replies come from api/services.txt,
 * which has its own test, so that this needs no compiler.
 */

import { createMethods } from '../../../src/http/rpc/methods.ts'
import type { Service } from '../../../src/protocol/service.ts'
import { ALIASES, createApplication, type State } from '../../../src/services/index.ts'
import { readSource, readSources, unstarred } from './comments.ts'
import { code, page, table, wrap } from './markdown.ts'
import { commonRows } from './repeats.ts'
import { describeRequest, REQUEST_HEAD, replyTable, requestFields, sharedRow } from './service-fields.ts'

const GROUPS: Readonly<Record<string, RegExp>> = {
  Jobs: /^(enqueue|queue)/,
  'Schedules and workflows': /^(schedule|step:|wait:|workflow:)/,
  Messages: /^(channel|publi|message|history)/,
  'Large values': /^upload:/,
  'Users and keys': /^(login|account|users|online|erasure|key:|session:)/,
  'RPC workers': /^(serve|services|service:forget)$/,
  Listeners: /^(listener|routes)/,
  'The course and examples': /^(sum|mean|search|info|\w+_history)$/,
  Music: /^(catalog|play|profile|top)/,
}

const INTRODUCTION = [
  `These are the built-in services. You can call them with a library's \`call\`, [over HTTP](../guide/http.md),
  [over AMQP](amqp-services.md) or [on the broker's port](protocol.md). See also [errors](errors.md) and
  [limits](limits.md).`,
  `"Kind" determines [when the reply comes](protocol.md#services). "Needs" is the [right](../operate/keys.md#rights)
  that a limited key must have. Every reply also has \`timestamp\` and \`clock\`, and \`?\` marks a field that may be
  missing. \`large\` always has the fields that it has in [\`queue.job\`](#queuejob). Only Compasso's own
  [listeners](#listenerhold) send \`term\` and the fields that go with it. A plug-in
  [may replace or switch off](plug-ins.md#names-of-built-in-services) some of these services.`,
]

function readContracts(): Map<string, string[]> {
  const comments = readSources('src/services')
    .join('\n')
    .matchAll(/^ \* @contract (\S+)\n([\s\S]*?)\*\//gm)
  return new Map([...comments].map(([, name, text]) => [name!, unstarred(text!).split('\n\n')]))
}

/** Asks the service about a request in which each field has its own name as its value. */
function describeNeeds(service: Service<State>, state: State): string {
  const needs = service.needs?.({ queue: 'queue', channel: 'channel', schedule: 'schedule', to: 'to' }, state)
  if (needs == null) return 'a key with all rights'
  const rights = Object.entries(needs)
    .filter(([, fields]) => fields.length > 0)
    .map(([right, fields]) => `${code(`--${right}`)} for ${[...new Set(fields)].map(code).join(' and ')}`)
  return rights.join(', and ') || 'no right'
}

export function renderServices(): string {
  const app = createApplication()
  const [methods, state, contracts] = [createMethods(app.services), app.create(), readContracts()]
  const report = readSource('api/services.txt').split('\n')
  const names = [...app.services.keys()].filter((name) => !(name in ALIASES))
  const groups = Object.entries(GROUPS).map(([title, pattern]) => ({
    title,
    members: names.filter((name) => pattern.test(name)),
  }))
  for (const name of [...names, ...contracts.keys()])
    if (groups.filter(({ members }) => members.includes(name)).length !== 1)
      throw new Error(`${name} must be a service in exactly one of GROUPS`)

  const fieldsOf = (name: string): string[][][] =>
    requestFields(methods.get(name)!.parameters, methods.get('enqueue')!.parameters)
  const common = commonRows(
    names
      .flatMap(fieldsOf)
      .filter((rows) => rows.length === 1)
      .flat()
      .map(sharedRow),
  )

  function section(name: string): string[] {
    const service = app.services.get(name)!
    const [shared, request] = describeRequest(fieldsOf(name), common)
    const reply = replyTable(name, report)
    if (reply === '' && !contracts.has(name)) throw new Error(`${name} needs a @contract that describes its reply`)
    const traits = [
      `- Kind: ${service.ack}${'log' in service ? ' write' : ''}`,
      `- Needs: ${describeNeeds(service, state)}`,
      ...Object.entries(ALIASES).flatMap(([alias, of]) => (of.name === name ? [`- Alias: ${code(alias)}`] : [])),
      ...(shared.length === 0 ? [] : [`- [Takes](#common-fields): ${shared.join(', ')}`]),
    ]
    const contract = (contracts.get(name) ?? []).map((paragraph) => wrap(paragraph))
    return [`### ${code(name)}`, wrap(service.summary), traits.join('\n'), request, reply, ...contract]
  }

  const link = (name: string): string => `[${code(name)}](#${name.replace(/\W/g, '')})`
  return page('src/services', 'Services of a cluster', [
    ...INTRODUCTION.map((paragraph) => wrap(paragraph)),
    table(
      ['group', 'services'],
      groups.map(({ title, members }) => [title, members.map(link).join(', ')]),
    ),
    '## Common fields',
    'A request has those of these fields that its service names under "Takes", besides those in its own table.',
    table(REQUEST_HEAD, common.rows),
    ...groups.flatMap(({ title, members }) => [`## ${title}`, ...members.flatMap(section)]),
  ])
}
