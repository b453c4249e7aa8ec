/** Reads LOG_URL: the nodes of an etcd or RabbitMQ cluster. `URL` cannot read a list of hosts. */
import { demand, WrongValue, withLowerScheme } from './variable.ts'

export type LogNode = { host: string; port: number }
export type LogAddress = {
  kind: 'etcd' | 'amqp'
  nodes: LogNode[]
  /** The URL without user and password. */
  shown: string
  /** This and the next two are for RabbitMQ only. */
  username: string
  password: string
  vhost: string
}

const DEFAULT_PORTS = { etcd: 2379, amqp: 5672 }
const FORM = /^(etcd|amqp):\/\/(?:([^:@/]+):([^@/]*)@)?([^@/]+)(?:\/([^/?#@]*))?$/
const NODE_FORM = /^([\w.-]+)(?::([1-9]\d{0,4}))?$/
const TAKES = 'etcd://host[:port],… or amqp://[user:password@]host[:port],…[/vhost]'

export function readLogUrl(text: string): LogAddress {
  const [, kind, username, password, list = '', vhost = ''] = FORM.exec(withLowerScheme(text)) ?? []
  const hosts = list.replace(/\s*,\s*/g, ',')
  demand(kind === 'amqp' || (kind === 'etcd' && username === undefined && vhost === ''), TAKES)
  const nodes = hosts.split(',').map((one) => {
    const [, host, port = DEFAULT_PORTS[kind]] = NODE_FORM.exec(one) ?? []
    demand(host !== undefined && Number(port) <= 65_535, TAKES)
    return { host, port: Number(port) }
  })
  return {
    kind,
    nodes,
    shown: `${kind}://${hosts}${vhost === '' ? '' : `/${vhost}`}`,
    username: decode(username ?? 'guest'),
    password: decode(password ?? 'guest'),
    vhost: decode(vhost || '/'),
  }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new WrongValue('a URL in which a percent sign is written as %25')
  }
}
