/** Translates the Erlang terms of rabbitmq.config, advanced.config and command lines into keys of rabbitmq.conf. */
import { StartError } from '../../platform/base/start-error.ts'
import { pairsOf, parseTerm, type Term, textsOf, tupleOf } from './terms.ts'

export type Pair = [key: string, value: string]

/** Whatever is not translated is searched for this. */
const ABOUT_ACCESS =
  /auth_(backends|mechanisms)|(ssl|tcp)_(listeners|options|config)|\blistener\b|default_(user|pass|permissions)|definitions|loopback_users(?![\s,"']*\[\s*\])|node_ip_address|config_file|basic_auth|^-(config|args_file)\s/i
/** Their users and ports are their own. */
const OTHER_PROTOCOL = /^rabbitmq_((web_)?(mqtt|stomp)|amqp1_0|stream)$/
const ABOUT_CLUSTER = /cluster_nodes|peer_discovery_backend/

const BACKEND = 'cluster_formation.peer_discovery_backend'
export const COOKIE_ARGUMENT = '-setcookie'
/** The end of a key that stands for a list, which replaces all that earlier files have put into it. */
export const WHOLE_LIST = '.*'

type Translate = (value: Term) => Pair[] | undefined

const plain =
  (key: string, change = (text: string): string => text): Translate =>
  (value) =>
    typeof value === 'string' ? [[key, change(value)]] : undefined

const list = (prefix: string, items: Pair[] | undefined): Pair[] | undefined =>
  items && [[prefix + WHOLE_LIST, ''], ...items.map(([name, text]): Pair => [`${prefix}.${name}`, text])]

const flagsOf = (value: Term): Pair[] | undefined =>
  textsOf(value)?.map((name) => [name.replaceAll('.', '\\.'), 'true'])
const numbersOf = (texts: string[] | undefined): Pair[] | undefined => texts?.map((text, at) => [String(at + 1), text])

const definitionsFile =
  (key: string): Translate =>
  (value) =>
    value === 'none' ? [] : plain(key)(value)

/** A tuple in the list, such as one back end for logins and another for rights, is not understood. */
const numbered =
  (prefix: string): Translate =>
  (value) =>
    textsOf(value)?.length ? list(prefix, numbersOf(textsOf(value))) : undefined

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
  'rabbit.load_definitions': definitionsFile('load_definitions'),
  'rabbit.default_user': plain('default_user'),
  'rabbit.default_pass': plain('default_pass'),
  'rabbit.default_user_tags': (value) =>
    list('default_user_tags', flagsOf(value) && [['administrator', 'false'], ...flagsOf(value)!]),
  'rabbit.default_permissions': permissions,
  'rabbit.auth_backends': numbered('auth_backends'),
  'rabbit.auth_mechanisms': numbered('auth_mechanisms'),
  'rabbit.loopback_users': (value) => list('loopback_users', flagsOf(value)),
  'rabbit.consumer_timeout': plain('consumer_timeout', (text) => (/^\d+$/.test(text) ? text : '0')),
  'rabbit.tcp_listeners': (value) => {
    const ports = Array.isArray(value) ? textsOf(value.map((one) => textsOf(tupleOf(one))?.join(':') || one)) : []
    return ports?.length ? list('listeners.tcp', numbersOf(ports)) : undefined
  },
  'rabbit.ssl_listeners': (value) => (textsOf(value)?.length === 0 ? [] : undefined),
  'rabbit.cluster_nodes': (value) =>
    list('cluster_formation.classic_config.nodes', numbersOf(textsOf(tupleOf(value)[0] ?? value))),
  'rabbit.cluster_formation': (value) =>
    pairsOf(value).map(([name, text]) => [`cluster_formation.${name}`, typeof text === 'string' ? text : '']),
  'rabbitmq_management.load_definitions': definitionsFile('management.load_definitions'),
  'rabbitmq_management.listener': managementListener,
  'rabbitmq_management.tcp_config': managementListener,
  'rabbitmq_management.disable_basic_auth': plain('management.disable_basic_auth'),
  'rabbitmq_prometheus.return_per_object_metrics': plain('prometheus.return_per_object_metrics'),
  'rabbitmq_prometheus.authentication': (value) =>
    plain('prometheus.authentication.enabled')(new Map(pairsOf(value)).get('enabled') ?? 'false'),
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

/**
 * @returns undefined if the text is in another format
 * @throws {StartError}
 */
export function readErlangFile(file: string, text: string): Pair[] | undefined {
  if (
    !text
      .replace(/^\s*[%#].*/gm, '')
      .trimStart()
      .startsWith('[')
  )
    return undefined
  const all = parseTerm(text)
  const isListOfPairs = (term?: Term): boolean => Array.isArray(term) && pairsOf(term).length === term.length
  if (!isListOfPairs(all) || !pairsOf(all).every(([, settings]) => isListOfPairs(settings)))
    throw new StartError(
      `${file}: expected Erlang terms such as [{rabbit, [{heartbeat, 60}]}]. (see CHANGELOG.md#rabbitmqs-files)`,
    )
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
