/** Reads LOG_URL: the nodes of an etcd or RabbitMQ cluster. `URL` cannot read a list of hosts. */
import { type TlsFiles, withoutFiles } from './tls.ts'
import { demand, WrongValue, withLowerScheme } from './variable.ts'

export type LogNode = { host: string; port: number }
export type LogAddress = {
  kind: 'etcd' | 'amqp'
  nodes: LogNode[]
  /** The URL without user and password. */
  shown: string
  /** Empty if there is no login, which only etcd allows. */
  username: string
  password: string
  /** For RabbitMQ only. */
  vhost: string
  /** Present if the scheme is `etcds` or `amqps`. */
  tls?: TlsFiles
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = { etcd: 2379, etcds: 2379, amqp: 5672, amqps: 5671 }
const FORM = /^(etcds?|amqps?):\/\/(?:([^:@/]+):([^@/]*)@)?([^@/]+)(?:\/([^/?#@]*))?$/
const NODE_FORM = /^([\w.-]+)(?::([1-9]\d{0,4}))?$/
const TAKES = 'etcd[s]://[user:password@]host[:port],… or amqp[s]://[user:password@]host[:port],…[/vhost]'

export function readLogUrl(text: string): LogAddress {
  const [, scheme = '', username, password, list = '', vhost = ''] = FORM.exec(withLowerScheme(text)) ?? []
  const hosts = list.replace(/\s*,\s*/g, ',')
  const kind = scheme.replace(/s$/, '')
  demand(kind === 'amqp' || (kind === 'etcd' && vhost === ''), TAKES)
  const nodes = hosts.split(',').map((one) => {
    const [, host, port = DEFAULT_PORTS[scheme]] = NODE_FORM.exec(one) ?? []
    demand(host !== undefined && Number(port) <= 65_535, TAKES)
    return { host, port: Number(port) }
  })
  const guest = kind === 'amqp' ? 'guest' : ''
  return {
    kind,
    nodes,
    shown: `${scheme}://${hosts}${vhost === '' ? '' : `/${vhost}`}`,
    username: decode(username ?? guest),
    password: decode(password ?? guest),
    vhost: decode(vhost || '/'),
    ...(scheme === kind ? {} : { tls: withoutFiles('LOG') }),
  }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new WrongValue('a URL in which a percent sign is written as %25')
  }
}
