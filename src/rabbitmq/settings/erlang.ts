/** Translates the Erlang terms of rabbitmq.config, advanced.config and command lines into keys of rabbitmq.conf. */
import { StartError } from '../../platform/base/start-error.ts'
import { pairsOf, parseTerm, type Term, tupleOf } from './terms.ts'

export type Pair = [key: string, value: string]

/** Whatever is not translated is searched for this. */
const ABOUT_ACCESS =
  /auth_(backends|mechanisms)|(ssl|tcp)_(listeners|options|config)|\blistener\b|default_(user|pass|permissions)|definitions|loopback_users(?![\s,"']*\[\s*\])|node_ip_address|config_file/i
/** Their users and ports are their own. */
const OTHER_PROTOCOL = /^rabbitmq_((web_)?(mqtt|stomp)|amqp1_0|stream)$/
const ABOUT_CLUSTER = /cluster_nodes|peer_discovery_backend/

const BACKEND = 'cluster_formation.peer_discovery_backend'
export const COOKIE_ARGUMENT = '-setcookie'

type Translate = (value: Term) => Pair[] | undefined

const textsOf = (value: Term | undefined): string[] | undefined =>
  Array.isArray(value) && value.every((item) => typeof item === 'string') ? value : undefined

const plain =
  (key: string, change = (text: string): string => text): Translate =>
  (value) =>
    typeof value === 'string' ? [[key, change(value)]] : undefined

const flags =
  (prefix: string): Translate =>
  (value) =>
    textsOf(value)?.map((name) => [`${prefix}.${name.replaceAll('.', '\\.')}`, 'true'])

/** A tuple in the list, such as one back end for logins and another for rights, is not understood. */
const numbered =
  (prefix: string): Translate =>
  (value) =>
    textsOf(value)?.length ? textsOf(value)!.map((text, at) => [`${prefix}.${at + 1}`, text]) : undefined

const permissions: Translate = (value) =>
  textsOf(value)?.length === 3
    ? ['configure', 'write', 'read'].map((right, at) => [`default_permissions.${right}`, textsOf(value)![at]!])
    : undefined

/** Only a port and an address. */
const managementListener: Translate = (value) => {
  const pairs = pairsOf(value)
  const isPlain = pairs.every(([name, text]) => /^(port|ip|ssl)$/.test(name) && typeof text === 'string')
  return isPlain ? pairs.map(([name, text]) => [`management.listener.${name}`, text as string]) : undefined
}

/** By application and name. A translation is undefined for a value that has another form. */
const TRANSLATIONS: Readonly<Record<string, Translate>> = {
  'rabbit.load_definitions': plain('load_definitions'),
  'rabbit.default_user': plain('default_user'),
  'rabbit.default_pass': plain('default_pass'),
  'rabbit.default_user_tags': (value) =>
    textsOf(value) && [['default_user_tags.administrator', 'false'], ...flags('default_user_tags')(value)!],
  'rabbit.default_permissions': permissions,
  'rabbit.auth_backends': numbered('auth_backends'),
  'rabbit.auth_mechanisms': numbered('auth_mechanisms'),
  'rabbit.loopback_users': flags('loopback_users'),
  'rabbit.consumer_timeout': plain('consumer_timeout', (text) => (/^\d+$/.test(text) ? text : '0')),
  'rabbit.tcp_listeners': (value) => {
    const ports = Array.isArray(value) ? textsOf(value.map((one) => textsOf(tupleOf(one))?.join(':') || one)) : []
    return ports?.length ? ports.map((port, index) => [`listeners.tcp.${index + 1}`, port]) : undefined
  },
  'rabbit.ssl_listeners': (value) => (textsOf(value)?.length === 0 ? [] : undefined),
  'rabbit.cluster_nodes': (value) =>
    textsOf(tupleOf(value)[0] ?? value)?.map((node, at) => [`cluster_formation.classic_config.nodes.${at + 1}`, node]),
  'rabbit.cluster_formation': (value) =>
    pairsOf(value).map(([name, text]) => [`cluster_formation.${name}`, typeof text === 'string' ? text : '']),
  'rabbitmq_management.load_definitions': plain('management.load_definitions'),
  'rabbitmq_management.listener': managementListener,
  'rabbitmq_management.tcp_config': managementListener,
  'autocluster.backend': plain(BACKEND),
}

/**
 * For a text that is not understood.
 * @returns a way of discovery if it is about a cluster
 * @throws {StartError} if it may restrict access
 */
export function search(where: string, text: string): Pair[] {
  const [word] = ABOUT_ACCESS.exec(text) ?? []
  if (word !== undefined)
    throw new StartError(`${where} sets ${word} in a form that is not read, and may restrict access; use rabbitmq.conf`)
  return ABOUT_CLUSTER.test(text) ? [[BACKEND, 'unknown']] : []
}

function translate(where: string, application: string, name: string, value: Term): Pair[] {
  const full = `${application}.${name}`
  const translated = TRANSLATIONS[full]?.(value)
  if (translated !== undefined) return translated
  if (full === 'rabbitmq_shovel.shovels' && pairsOf(value).length > 0)
    throw new StartError(`${where}: Compasso does not have shovels, so their messages would stay where they are`)
  if (OTHER_PROTOCOL.test(application)) return [[full, '']]
  const found = search(where, `${name} ${JSON.stringify(value)}`)
  // Most plain settings of RabbitMQ itself have the same name in rabbitmq.conf.
  return [...found, application === 'rabbit' && typeof value === 'string' ? [name, value] : [full, '']]
}

/** @returns undefined if the text is not a list of applications and their settings */
export function readErlangFile(file: string, text: string): Pair[] | undefined {
  const all = parseTerm(text)
  if (!Array.isArray(all) || pairsOf(all).length < all.length) return undefined
  return pairsOf(all).flatMap(([application, settings]) =>
    pairsOf(settings).flatMap(([name, value]) => translate(file, application, name, value)),
  )
}

/** As in `+S 2 -rabbit heartbeat 30 load_definitions "/a.json" -setcookie secret`. Erlang's own flags are skipped. */
export function readArguments(variable: string, text: string): Pair[] {
  return text.split(/(?:^|\s+)(?=[-+][a-z])/i).flatMap((part): Pair[] => {
    // The quotes that a shell would have removed are often left in a Compose file.
    const words = (part.replaceAll('\\"', '"').match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((word) =>
      word.replace(/^'(.*)'$/s, '$1'),
    )
    const [flag = '', ...rest] = words
    if (flag === COOKIE_ARGUMENT && rest[0]) return [[COOKIE_ARGUMENT, rest[0].replace(/^"(.*)"$/s, '$1')]]
    if (!flag.startsWith('-rabbit')) return search(variable, part)
    const pairs: Pair[] = []
    while (rest.length > 0) {
      const name = rest.shift()!
      const length = rest.findIndex((_, at) => at < MOST_WORDS && termOf(rest.slice(0, at + 1)) !== undefined) + 1
      if (length === 0) return [...pairs, ...search(variable, [name, ...rest].join(' ')), [flag, '']]
      pairs.push(...translate(variable, flag.slice(1), name, termOf(rest.splice(0, length))!))
    }
    return pairs
  })
}

/** Of one term on a command line. */
const MOST_WORDS = 100

/** A path may have lost its quotes to a shell. */
const termOf = (words: readonly string[]): Term | undefined =>
  words.length === 1 && words[0]!.startsWith('/') ? words[0] : parseTerm(words.join(' '))
