/**
 * The configuration, read from environment variables and from `.env` in the working directory. The environment takes
 * precedence. `.env.example` lists all variables.
 */

import { existsSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { homedir, hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { quote } from '../../protocol/errors.ts'
import { FOREVER_HOURS, isFallbackHours } from '../../protocol/levels.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { PORTS } from '../../protocol/ports.ts'
import { isUnknownVersion, NEWEST_VERSION, readRabbitVersion } from '../../protocol/rabbitmq-version.ts'
import { fitMemory, readMemoryLimit } from '../base/memory.ts'
import { readKeyFile } from '../keys/key-file.ts'
import { TextError } from '../text/decode.ts'
import { hasReplacedBytes, NOT_UTF8 } from '../text/replaced.ts'
import { type EnvFile, readEnvFile } from './env-file.ts'
import { type LogAddress, readLogUrl } from './log-url.ts'
import { healthOfPeers, isOnLoopback, MAX_OFFSET, type Peer, readPeers, urlsOfPeers } from './peers.ts'
import { type PerRank, perRank } from './per-rank.ts'
import { RABBITMQ_CONF, type RabbitConf } from './rabbitmq-conf.ts'
import type { TlsFiles } from './tls.ts'
import { demand, itemsOf, matching, type Variable, variable, WrongValue, withLowerScheme } from './variable.ts'

export type Config = {
  /** Added to every port except 0. */
  portOffset: number
  /** All nodes of the cluster; empty if it has separate processes. */
  peers: Peer[]
  /** Which peer this node is; null if nobody has said so. */
  peerName: string | null
  /** What the cluster's key follows from. The text is behind a function, so that printing this object hides it. */
  secret: { file: string } | { read(): string } | null
  bindHost: string
  /** Whether clients need a key. Null if nobody has decided, which is allowed only on loopback and means `open`. */
  access: 'keys' | 'passwords' | 'open' | null
  /** The folder of the cluster's key, as an absolute path. */
  keysDir: string
  /** The path of the client's key that commands use; null if there is none. */
  keyFile: string | null
  /** The login of commands that cannot read the cluster's key. */
  login: { user: string; password: string } | null
  /** Whether the program that has started this process has found that the cluster is closed. */
  startsClosed: boolean
  /** The host name or address at which others can reach this process. */
  advertiseHost: string
  brokerPort: number
  brokerBackPort: number
  proxyInPort: number
  proxyOutPort: number
  refPort: number
  /** 0 means any free port, here and for the next one. */
  peerPort: number
  healthPort: number
  /** The health ports of all processes, as `host:port`. The console watches them. */
  healthAddresses: string[]
  httpPort: number
  /** The only foreign origin whose pages may use the HTTP gateway. */
  httpCorsOrigin: string | null
  /** Further host names under which the gateway may be asked. */
  httpHosts: string[]
  /** The address of the reverse proxy whose X-Forwarded-For is believed. */
  httpTrustedProxy: string
  /** Requests and calls per second for each address of another machine; 0 for no limit. */
  httpRate: number
  /** The RabbitMQ server whose queues the AMQP gateway answers; null if there is none. */
  amqpUrl: string | null
  /** Undefined unless that URL begins with `amqps`. */
  amqpTls: TlsFiles | undefined
  /** The port of the AMQP listener; null if there is no listener. */
  amqpPort: number | null
  /** Null also without a listener. */
  managementPort: number | null
  /** The listener's metrics under RabbitMQ's names. With `totals`, only the names of queues may need a login. */
  prometheus: { port: number | null; access: 'totals' | 'open' | 'login'; isPerObject: boolean }
  /** Where a listener finds the console that it shows on that port. */
  consoleHost: string
  /** The listener's own certificate; undefined if its clients connect without TLS. */
  listenerTls: TlsFiles | undefined
  /** Whether defined users may log in without TLS, although ACCESS=keys would require it. */
  amqpWithoutTls: boolean
  amqpDefaults: AmqpDefaults
  /** The path of a file as RabbitMQ exports it; null if there is none. */
  amqpDefinitions: string | null
  /** The default time limit for an AMQP consumer's ack; 0 for none. */
  consumerTimeoutMs: number
  /** How long a listener that has lost the cluster keeps its clients; 0 for no limit. */
  outageTimeoutMs: number
  brokerUrls: string[]
  brokerBackUrls: string[]
  proxyInUrls: string[]
  proxyOutUrls: string[]
  refUrl: string
  /** The services with a back end of their own, and its port. */
  brokerRoutes: Map<string, number>
  /** The names that workers may serve without a key; `*` stands for all. */
  serveNames: string[]
  redispatchMs: number
  requestTimeoutMs: number
  jobsInMemory: number
  /** What a small container has taken off the default of `jobsInMemory`. Packed delayed jobs may still use it. */
  extraDelayedJobs: number
  /** Whether publications also have `service` and `data`, and whether their `timestamp` is in seconds. */
  publicationEnvelope: boolean
  publicationSeconds: boolean
  /** The log that the servers follow; null for the built-in engine. */
  logAddress: LogAddress | null
  /** `auto`: servers use the proxy for each other only while a direct link fails. `proxy`: they always do. */
  replicaRoute: 'auto' | 'proxy'
  replicas: number
  bots: number
  /** Messages per second of each bot. */
  botRate: number
  /** Which bot this process is, from 1; 0 if nobody has said so. */
  botNumber: number
  /** An absolute path. */
  dataDir: string
  /** The permissions of data files, as for chmod. */
  dataMode: number
  /** The folder of the user's own services, as an absolute path; null if there is none. */
  servicesDir: string | null
  name: string
  /** Deliberate errors of the servers' clocks, for experiments: an offset in ms, and a drift in parts per million. */
  clockSkewMs: PerRank
  clockDriftPpm: PerRank
  /** Whether the console may ask the launcher to break servers. Never true if other machines can reach the cluster. */
  lab: boolean
  /** The folder through which the console orders faults under Docker Compose; null if there is no such Lab. */
  labDir: string | null
  logLevel: 'debug' | 'info' | 'warn' | 'error'
  logFormat: 'pretty' | 'json'
  /** Whether the log output may have the texts of messages. */
  logTexts: boolean
  /** Whether a server keeps the feature level from rising. */
  holdRules: boolean
  /** The age in the fallback policy of a cluster that this server founds; 0 for none. */
  keepFallbackHours: number
}

/** The listener's first user and virtual host, from RabbitMQ's variables. */
export type AmqpDefaults = { [Name in 'user' | 'password' | 'vhost' | 'version']?: string | undefined } & {
  conf?: RabbitConf
}

/** An invalid value. The message is one line: the variable, what is allowed, and its value. */
export class ConfigError extends Error {}

export type Environment = Record<string, string | undefined>

/**
 * Reads and checks the whole configuration.
 * @param env the variables to read; by default those of the process and of `.env`
 * @throws {ConfigError}
 */
export function loadConfig(env: Environment = readEnvironment()): Config {
  // An empty variable counts as missing, because compose files pass on `${NAME:-}`.
  const given = Object.fromEntries(Object.entries(env).filter(([, value]) => value !== undefined && value !== ''))
  const values = Object.entries<Variable<unknown>>(VARIABLES).map(([name, read]) => {
    if (hasReplacedBytes(given[name] ?? '')) throw new ConfigError(`${name} ${NOT_UTF8}`)
    try {
      return [name, read(given[name])]
    } catch (error) {
      if (!(error instanceof WrongValue)) throw error
      throw new ConfigError(`${name} must be ${error.message}${shown(name, given[name] ?? '')}`)
    }
  })
  const config = assemble(withDefaultsOfNodes(Object.fromEntries(values) as Given, (name) => name in given))
  config.startsClosed = given[STARTS_CLOSED] === '1'
  if (given[RABBITMQ_CONF]) config.amqpDefaults.conf = JSON.parse(given[RABBITMQ_CONF])
  return config
}

/** Only a node, the launcher and a container's entry point set this variable. */
export const STARTS_CLOSED = 'COMPASSO_STARTS_CLOSED'

/** With peers, other defaults apply: a node is reachable, needs keys, and has a listener if it can. */
function withDefaultsOfNodes(values: Given, isSet: (name: keyof Given) => boolean): Given {
  const { PEERS: peers } = values
  if (peers.length === 0) return values
  const given = { ...values, REPLICAS: peers.length }
  if (!peers.every(isOnLoopback)) {
    if (!isSet('BIND_HOST')) given.BIND_HOST = '0.0.0.0'
    given.ACCESS ??= 'keys'
  }
  const lacksTls = given.ACCESS === 'keys' && !given.BIND_HOST.startsWith('127.') && !isSet('LISTENER_CERT_FILE')
  if (!isSet('AMQP_PORT') && (!lacksTls || given.AMQP_WITHOUT_TLS === '1')) given.AMQP_PORT = PORTS.amqp
  if (!isSet('HEALTH_ADDRESSES'))
    given.HEALTH_ADDRESSES = healthOfPeers(peers, given.HEALTH_PORT, given.AMQP_PORT !== null)
  given.BROKER_URL ??= given.KEY_FILE?.broker ?? urlsOfPeers(peers, given.BROKER_PORT)
  given.PROXY_OUT_URL ??= given.KEY_FILE?.proxy ?? urlsOfPeers(peers, given.PROXY_OUT_PORT)
  given.BROKER_BACK_URL ??= urlsOfPeers(peers, given.BROKER_BACK_PORT)
  given.PROXY_IN_URL ??= urlsOfPeers(peers, given.PROXY_IN_PORT)
  given.REF_URL ??= urlsOfPeers(peers, given.REF_PORT)[0]
  return given
}

const loginOf = ({ COMPASSO_USER: user = '', COMPASSO_PASSWORD: password = '' }: Given): Config['login'] =>
  user === '' && password === '' ? null : { user, password }

/** In a malformed URL, nobody can tell where the password is. */
function shown(name: string, value: string): string {
  if (name.endsWith('_PORT') && /^tcp:\/\/[\d.]+:\d+$/.test(value))
    return `, got ${quote(value)}; if Kubernetes has set it for a service, give the pod enableServiceLinks: false`
  if (!SECRETS.includes(name)) return `, got ${quote(withoutPassword(value))}`
  return '; in a password, write # as %23, / as %2F, ? as %3F and @ as %40'
}

/**
 * The variables of `.env`, overridden by those of the process.
 * @throws {ConfigError} if `.env` exists but cannot be read
 */
export const readEnvironment = (): Environment => ({ ...envFile().values, ...process.env })

/** One line for each line of `.env` that does not do what it seems to. Empty if the file is refused: `loadConfig` says why. */
export function envWarnings(): string[] {
  try {
    return envFile().warnings
  } catch (error) {
    if (error instanceof ConfigError) return []
    throw error
  }
}

function envFile(): EnvFile {
  const path = resolve('.env')
  try {
    return readEnvFile(path, VARIABLE_NAMES, process.env)
  } catch (error) {
    if (error instanceof TextError) throw new ConfigError(error.message)
    const code = (error as NodeJS.ErrnoException).code
    if (code !== 'ENOENT') throw new ConfigError(`${path} could not be read (${code})`)
    // Notepad adds this extension, and Windows hides it.
    return { values: {}, warnings: existsSync('.env.txt') ? ['.env.txt is not read; did you mean .env?'] : [] }
  }
}

const whole = <F extends number | null>(least: number, most: number, fallback: F): Variable<number | F> =>
  variable((text) => {
    const isWithin = /^\d{1,9}$/.test(text) && Number(text) >= least && Number(text) <= most
    demand(isWithin, `a whole number from ${least} to ${most}`)
    return Number(text)
  }, fallback)
/** A listener needs some seconds to notice an outage, and a shorter time would end its clients at each failover. */
const outageTimeout: Variable<number> = variable((text) => {
  const isAllowed = /^\d{1,9}$/.test(text) && (Number(text) === 0 || Number(text) >= 5000)
  demand(isAllowed, '0, or a whole number from 5000 to 999999999')
  return Number(text)
}, 10_000)
const port = (fallback: number): Variable<number> => whole(1, 65535, fallback)
const portOrAny = (fallback: number): Variable<number> => whole(0, 65535, fallback)

const text = (form: RegExp, takes: string): Variable<string | undefined> => variable(matching(form, takes), undefined)
const oneOf = <const T extends string, F extends T | undefined>(
  takes: string,
  values: readonly T[],
  fallback: F,
  synonyms: Readonly<Record<string, T>> = {},
): Variable<T | F> =>
  variable((text) => {
    const word = text.toLowerCase()
    const value = values.find((one) => one === word || one === synonyms[word])
    demand(value !== undefined, takes)
    return value
  }, fallback)

const URL_FORM = /^tcp:\/\/[A-Za-z0-9._-]+:\d{1,5}$/
function readUrl(text: string, takes: string): string {
  const url = `tcp://${text.replace(/^tcp:\/\/|\/$/gi, '')}`
  demand(URL_FORM.test(url), takes)
  return url
}
const urls = variable(
  (text) => itemsOf(text).map((one) => readUrl(one, 'tcp://host:port, or several separated by commas')),
  undefined,
)

const listOf = (form: RegExp, takes: string): Variable<string[]> =>
  variable((text) => itemsOf(text).map(matching(form, `${takes}, or several separated by commas`)), [])

const rabbitVersion = variable((text) => {
  const version = readRabbitVersion(text)
  const isKnown = /^[34]/.test(version ?? '') && !isUnknownVersion(version!)
  demand(isKnown, `a version of RabbitMQ from 3 to ${NEWEST_VERSION}, such as 3, 4, 4.2 or 4.3.2`)
  return version
}, undefined)

const amqpName = variable((text) => {
  demand(Buffer.byteLength(text) <= 255 && !/[\r\n]/.test(text), 'one line of at most 255 bytes')
  return text
}, undefined)

const AMQP_FORM = /^amqps?:\/\/([^/?#@]*@)?([\w.-]+|\[[\da-f:]+\])(:\d+)?([/?][^@]*)?$/
const amqpUrl = variable((given) => {
  const text = withLowerScheme(given)
  demand(AMQP_FORM.test(text) && URL.canParse(text), 'amqp://user:password@host:port/vhost, or the same with amqps')
  return text
}, null)

/** Hides the password of a URL, even of a malformed one, so that the URL can be shown. */
export const withoutPassword = (url: string): string => url.replace(/^((?:\w+:\/\/)?[^:]*:).*@/s, '$1***@')

const origin = variable((text) => {
  const isOrigin = /^https?:\/\/[a-z0-9.-]+(:\d{1,5})?\/?$/i.test(text) && URL.canParse(text)
  demand(isOrigin, 'one origin, as http://host or https://host:port')
  // This is the form that browsers send: lower case, without a slash or a default port.
  return new URL(text).origin
}, null)
const routes = variable((text) => {
  const all = itemsOf(text.replace(/\s*=\s*/g, '='))
  demand(
    all.every((one) => /^[^=]{1,64}=\d{1,5}$/.test(one)),
    'service=port, or several separated by commas',
  )
  return all.map((one) => one.split('=') as [string, string])
}, [])
const rate = variable((given) => {
  // Before three digits, a comma may also separate thousands.
  const text = given.replace(/,(?=\d{1,2}$)/, '.')
  const isRate = /^\d{0,6}(\.\d{1,6})?$/.test(text) && Number(text) > 0
  demand(isRate, 'a number of messages per second above 0 and at most 1000')
  demand(Number(text) <= 1000, 'at most 1000 messages per second')
  return Number(text)
}, 1)

const ipAddress = variable((text) => {
  if (text.toLowerCase() === 'localhost') return '127.0.0.1'
  demand(isIPv4(text), 'an IPv4 address')
  return text
}, '127.0.0.1')

/** A path, in which `~` is the home folder, as it is for Compose. Its spaces count. */
const path: Variable<string | undefined> = (text) => {
  if (text === undefined || !text.startsWith('~')) return text
  demand(/^~(\/|$)/.test(text), 'a path that begins with ~/ for the home folder, or with ./~ for a name with a ~')
  demand(!existsSync(text), 'a full path, or begin with ./~, because a folder named ~ here has this path too')
  return join(homedir(), text.slice(1))
}

/** Only the addresses become a part of the configuration, so that it never contains a key. */
const keyFile: Variable<{ path: string; broker: string[]; proxy: string[] } | null> = (text) => {
  const file = path(text)
  if (file === undefined) return null
  try {
    const { broker, proxy } = readKeyFile(file)
    return { path: file, broker, proxy }
  } catch (error) {
    if (error instanceof TypeError) throw new ConfigError(`KEY_FILE: ${error.message}`)
    throw new WrongValue('the path of a readable file that compasso keys add has written')
  }
}

const flag = (fallback: '0' | '1'): Variable<'0' | '1'> =>
  oneOf('0 or 1', ['0', '1'], fallback, { false: '0', no: '0', off: '0', true: '1', yes: '1', on: '1' })

const DAY_MS = 86_400_000
/** At 500 ppm, slewing can still correct this much, in addition to the real drift of the machines' clocks. */
const MAX_DRIFT_PPM = 400

const VARIABLES = {
  PORT_OFFSET: whole(0, MAX_OFFSET, 0),
  PEERS: variable(readPeers, []),
  PEER_NAME: text(/^[\w.:-]+$/, 'one of the peers'),
  CLUSTER_SECRET: (text?: string): string | undefined => text,
  CLUSTER_SECRET_FILE: path,
  BIND_HOST: ipAddress,
  ACCESS: oneOf('keys, passwords or open', ['keys', 'passwords', 'open'], undefined),
  KEYS_DIR: path,
  KEY_FILE: keyFile,
  COMPASSO_USER: (text?: string): string | undefined => text,
  COMPASSO_PASSWORD: (text?: string): string | undefined => text,
  ADVERTISE_HOST: text(/^[A-Za-z0-9._-]+$/, 'a host name or IPv4 address'),
  BROKER_PORT: port(PORTS.brokerFront),
  BROKER_BACK_PORT: port(PORTS.brokerBack),
  PROXY_IN_PORT: port(PORTS.proxyIn),
  PROXY_OUT_PORT: port(PORTS.proxyOut),
  REF_PORT: port(PORTS.ref),
  PEER_PORT: portOrAny(PORTS.peer),
  HEALTH_PORT: portOrAny(PORTS.health),
  HEALTH_ADDRESSES: listOf(/^[\w.-]+:\d{1,5}$/, 'host:port'),
  HTTP_PORT: port(PORTS.http),
  HTTP_CORS_ORIGIN: origin,
  HTTP_HOSTS: listOf(/^[\w.-]+$/, 'a host name'),
  HTTP_TRUSTED_PROXY: ipAddress,
  HTTP_RATE: whole(0, 1_000_000, 500),
  AMQP_URL: amqpUrl,
  AMQP_CA_FILE: path,
  AMQP_CERT_FILE: path,
  AMQP_KEY_FILE: path,
  AMQP_PORT: portOrOff,
  AMQP_MANAGEMENT_PORT: portOrOff,
  AMQP_PROMETHEUS_PORT: portOrOff,
  AMQP_PROMETHEUS_ACCESS: oneOf('totals, open or login', ['totals', 'open', 'login'], 'totals'),
  AMQP_PROMETHEUS_PER_OBJECT: flag('0'),
  CONSOLE_HOST: text(/^[A-Za-z0-9._-]+$/, 'a host name or IPv4 address'),
  LISTENER_CERT_FILE: path,
  LISTENER_KEY_FILE: path,
  AMQP_WITHOUT_TLS: flag('0'),
  RABBITMQ_DEFAULT_USER: amqpName,
  RABBITMQ_DEFAULT_PASS: (text?: string): string | undefined => text,
  RABBITMQ_DEFAULT_VHOST: amqpName,
  AMQP_DEFINITIONS: path,
  AMQP_RABBITMQ_VERSION: rabbitVersion,
  AMQP_CONSUMER_TIMEOUT_MS: whole(0, 999_999_999, 0),
  AMQP_OUTAGE_TIMEOUT_MS: outageTimeout,
  BROKER_URL: urls,
  BROKER_BACK_URL: urls,
  PROXY_IN_URL: urls,
  PROXY_OUT_URL: urls,
  REF_URL: variable((text) => readUrl(text, 'tcp://host:port'), undefined),
  BROKER_ROUTES: routes,
  SERVE_NAMES: listOf(/^(\*|[a-z][a-z0-9_.-]{0,63})$/, '* or the name of a service, in lower case'),
  REDISPATCH_MS: whole(10, 600_000, 500),
  REQUEST_TIMEOUT_MS: whole(10, 600_000, 5000),
  // It is only checked here. base/memory.ts applies it.
  MEMORY_LIMIT: variable(
    (text) => demand(readMemoryLimit(text) !== null, 'a size of at least 64M, such as 512M or 2G'),
    undefined,
  ),
  JOBS_IN_MEMORY: whole(1000, 2_000_000, null),
  PUBLICATION_ENVELOPE: flag('0'),
  PUBLICATION_SECONDS: flag('0'),
  LOG_URL: variable(readLogUrl, null),
  LOG_CA_FILE: path,
  LOG_CERT_FILE: path,
  LOG_KEY_FILE: path,
  REPLICA_ROUTE: oneOf('auto or proxy', ['auto', 'proxy'], 'auto'),
  REPLICAS: whole(1, 99, 3),
  BOTS: whole(0, 99, 2),
  BOT_RATE: rate,
  BOT_NUMBER: whole(0, 999, 0),
  DATA_DIR: (text?: string): string => path(text) ?? 'data',
  DATA_MODE: variable((text) => {
    demand(/^0?6(00|[46][04])$/.test(text), '600, 640, 644, 660 or 664')
    return Number.parseInt(text, 8)
  }, 0o600),
  SERVICES_DIR: path,
  SERVER_NAME: text(/^[\w.-]{1,64}$/, 'a name of 1 to 64 letters, digits, dots, hyphens and underscores'),
  CLOCK_SKEW_MS: perRank('milliseconds', DAY_MS),
  CLOCK_DRIFT_PPM: perRank('parts per million', MAX_DRIFT_PPM),
  LAB: flag('1'),
  LAB_DIR: path,
  LOG_LEVEL: oneOf('debug, info, warn or error', ['debug', 'info', 'warn', 'error'], 'info', { warning: 'warn' }),
  LOG_FORMAT: oneOf('pretty or json', ['pretty', 'json'], undefined),
  LOG_TEXTS: flag('0'),
  HOLD_RULES: flag('0'),
  KEEP_FALLBACK: variable((text) => {
    const [, count, unit = ''] = /^(\d+)([hdwy])$/.exec(text) ?? []
    const hours = Number(count) * ({ h: 1, d: 24, w: 7 * 24, y: 365 * 24 }[unit] ?? 0)
    demand(
      text === 'forever' || isFallbackHours(hours),
      'a whole number with h, d, w or y, from 1h to 100y, or forever',
    )
    return text === 'forever' ? FOREVER_HOURS : hours
  }, 0),
}

function portOrOff(text?: string): number | null {
  return /^\s*off\s*$/i.test(text ?? '') ? null : whole(1, 65535, null)(text)
}

type Given = { [Name in keyof typeof VARIABLES]: ReturnType<(typeof VARIABLES)[Name]> }

/** The names of all variables. */
export const VARIABLE_NAMES: readonly string[] = Object.keys(VARIABLES)

/** The variables whose value may contain a password. */
const SECRETS = ['AMQP_URL', 'LOG_URL', 'CLUSTER_SECRET', 'RABBITMQ_DEFAULT_PASS', 'COMPASSO_PASSWORD']

function assemble(given: Given): Config {
  const at = (name: Exclude<keyof Given, `AMQP_${string}`> & `${string}_PORT`): number =>
    shifted(name, given[name], given.PORT_OFFSET)
  const local = (number: number): string =>
    `tcp://${given.BIND_HOST === '0.0.0.0' ? '127.0.0.1' : given.BIND_HOST}:${number}`
  const brokerPort = at('BROKER_PORT')
  const brokerBackPort = at('BROKER_BACK_PORT')
  const proxyInPort = at('PROXY_IN_PORT')
  const proxyOutPort = at('PROXY_OUT_PORT')
  const refPort = at('REF_PORT')
  const mayHaveLab = given.LAB === '1' && given.ACCESS !== 'keys' && given.HTTP_HOSTS.length === 0
  const jobsInMemory = given.JOBS_IN_MEMORY ?? fitMemory(LIMITS.jobsInMemory)
  const logTls = tlsFiles(given, 'LOG', given.LOG_URL?.shown ?? null)
  return {
    portOffset: given.PORT_OFFSET,
    peers: given.PEERS,
    peerName: given.PEER_NAME ?? null,
    secret: secretOf(given),
    bindHost: given.BIND_HOST,
    access: given.ACCESS ?? null,
    keysDir: given.KEYS_DIR === undefined ? resolve(given.DATA_DIR, 'keys') : resolve(given.KEYS_DIR),
    keyFile: given.KEY_FILE?.path ?? null,
    login: loginOf(given),
    startsClosed: false,
    // 0.0.0.0 means every interface, so others cannot connect to it. In a container, the host name works.
    advertiseHost: given.ADVERTISE_HOST ?? (given.BIND_HOST === '0.0.0.0' ? hostname() : given.BIND_HOST),
    brokerPort,
    brokerBackPort,
    proxyInPort,
    proxyOutPort,
    refPort,
    peerPort: at('PEER_PORT'),
    healthPort: at('HEALTH_PORT'),
    healthAddresses: given.HEALTH_ADDRESSES,
    httpPort: at('HTTP_PORT'),
    httpCorsOrigin: given.HTTP_CORS_ORIGIN,
    httpHosts: given.HTTP_HOSTS,
    httpTrustedProxy: given.HTTP_TRUSTED_PROXY,
    httpRate: given.HTTP_RATE,
    amqpUrl: given.AMQP_URL,
    amqpTls: tlsFiles(given, 'AMQP', given.AMQP_URL),
    amqpPort: given.AMQP_PORT === null ? null : shifted('AMQP_PORT', given.AMQP_PORT, given.PORT_OFFSET),
    managementPort:
      given.AMQP_PORT === null || given.AMQP_MANAGEMENT_PORT === null
        ? null
        : shifted('AMQP_MANAGEMENT_PORT', given.AMQP_MANAGEMENT_PORT, given.PORT_OFFSET),
    prometheus: {
      port:
        given.AMQP_PORT === null || given.AMQP_PROMETHEUS_PORT === null
          ? null
          : shifted('AMQP_PROMETHEUS_PORT', given.AMQP_PROMETHEUS_PORT, given.PORT_OFFSET),
      access: given.AMQP_PROMETHEUS_ACCESS,
      isPerObject: given.AMQP_PROMETHEUS_PER_OBJECT === '1',
    },
    consoleHost: given.CONSOLE_HOST ?? (given.BIND_HOST === '0.0.0.0' ? '127.0.0.1' : given.BIND_HOST),
    listenerTls: listenerTls(given),
    amqpWithoutTls: given.AMQP_WITHOUT_TLS === '1',
    amqpDefaults: {
      user: given.RABBITMQ_DEFAULT_USER,
      password: given.RABBITMQ_DEFAULT_PASS,
      vhost: given.RABBITMQ_DEFAULT_VHOST,
      version: given.AMQP_RABBITMQ_VERSION,
    },
    amqpDefinitions: given.AMQP_DEFINITIONS === undefined ? null : resolve(given.AMQP_DEFINITIONS),
    consumerTimeoutMs: given.AMQP_CONSUMER_TIMEOUT_MS,
    outageTimeoutMs: given.AMQP_OUTAGE_TIMEOUT_MS,
    brokerUrls: given.BROKER_URL ?? given.KEY_FILE?.broker ?? [local(brokerPort)],
    brokerBackUrls: given.BROKER_BACK_URL ?? [local(brokerBackPort)],
    proxyInUrls: given.PROXY_IN_URL ?? [local(proxyInPort)],
    proxyOutUrls: given.PROXY_OUT_URL ?? given.KEY_FILE?.proxy ?? [local(proxyOutPort)],
    refUrl: given.REF_URL ?? local(refPort),
    brokerRoutes: new Map(
      given.BROKER_ROUTES.map(([service, number]) => [
        service,
        shifted('BROKER_ROUTES', Number(number), given.PORT_OFFSET),
      ]),
    ),
    serveNames: given.SERVE_NAMES,
    redispatchMs: given.REDISPATCH_MS,
    requestTimeoutMs: given.REQUEST_TIMEOUT_MS,
    jobsInMemory,
    extraDelayedJobs: given.JOBS_IN_MEMORY === null ? LIMITS.jobsInMemory - jobsInMemory : 0,
    publicationEnvelope: given.PUBLICATION_ENVELOPE === '1',
    publicationSeconds: given.PUBLICATION_SECONDS === '1',
    logAddress: given.LOG_URL && logTls ? { ...given.LOG_URL, tls: logTls } : given.LOG_URL,
    replicaRoute: given.REPLICA_ROUTE,
    replicas: given.REPLICAS,
    bots: given.BOTS,
    botRate: given.BOT_RATE,
    botNumber: given.BOT_NUMBER,
    dataDir: resolve(given.DATA_DIR),
    dataMode: given.DATA_MODE,
    servicesDir: given.SERVICES_DIR === undefined ? null : resolve(given.SERVICES_DIR),
    name: given.SERVER_NAME ?? hostname(),
    clockSkewMs: given.CLOCK_SKEW_MS,
    clockDriftPpm: given.CLOCK_DRIFT_PPM,
    lab: mayHaveLab && given.BIND_HOST.startsWith('127.'),
    labDir: mayHaveLab && given.LAB_DIR !== undefined && given.LOG_URL === null ? resolve(given.LAB_DIR) : null,
    logLevel: given.LOG_LEVEL,
    logFormat: given.LOG_FORMAT ?? (process.stdout.isTTY ? 'pretty' : 'json'),
    logTexts: given.LOG_TEXTS === '1',
    keepFallbackHours: given.KEEP_FALLBACK,
    holdRules: given.HOLD_RULES === '1',
  }
}

function secretOf({ CLUSTER_SECRET: text, CLUSTER_SECRET_FILE: file }: Given): Config['secret'] {
  if (text === undefined) return file === undefined ? null : { file: resolve(file) }
  if (file !== undefined) throw new ConfigError('set only one of CLUSTER_SECRET and CLUSTER_SECRET_FILE')
  return { read: () => text }
}

/** @returns undefined if there is no URL, or if it is one without TLS */
function tlsFiles(given: Given, prefix: 'LOG' | 'AMQP', url: string | null): TlsFiles | undefined {
  if (url === null) return undefined
  const names = [`${prefix}_CA_FILE`, `${prefix}_CERT_FILE`, `${prefix}_KEY_FILE`] as const
  const scheme = url.slice(0, url.indexOf(':'))
  if (!scheme.endsWith('s')) {
    // Whoever sets one of these believes that the connection is encrypted.
    const unused = names.find((name) => given[name] !== undefined)
    if (unused === undefined) return undefined
    throw new ConfigError(`${prefix}_URL must be ${scheme}s://…, because ${unused} is set; ${scheme}:// has no TLS`)
  }
  const [ca = null, cert = null, key = null] = names.map((name) => given[name] && resolve(given[name]))
  if (cert === null && key !== null) throw new ConfigError(`${names[1]} must be set, because ${names[2]} is`)
  return { prefix, ca, cert, key }
}

function listenerTls(given: Given): TlsFiles | undefined {
  const { LISTENER_CERT_FILE: cert, LISTENER_KEY_FILE: key } = given
  if (cert !== undefined) return { prefix: 'LISTENER', ca: null, cert: resolve(cert), key: key ? resolve(key) : null }
  if (key !== undefined) throw new ConfigError('LISTENER_CERT_FILE must be set, because LISTENER_KEY_FILE is')
  // Whoever sets this believes that the port is encrypted.
  if (given.AMQP_PORT !== null && given.AMQP_URL === null && given.AMQP_CERT_FILE !== undefined)
    throw new ConfigError('AMQP_CERT_FILE is for AMQP_URL; for AMQP_PORT, set LISTENER_CERT_FILE and LISTENER_KEY_FILE')
  return undefined
}

/** A port plus the offset. 0 stays 0, "any free port". */
function shifted(name: string, number: number, offset: number): number {
  if (number === 0) return 0
  if (number + offset > 65_535)
    throw new ConfigError(`${name} must be at most 65535 with PORT_OFFSET ${offset} added, got ${number}`)
  return number + offset
}
