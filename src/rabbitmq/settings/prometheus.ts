/** Turns the settings of RabbitMQ's Prometheus plug-in into variables. */
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import type { Note, Settings } from './read.ts'
import { EVERY_ADDRESS, PORT_ON_EVERY_ADDRESS } from './rows.ts'

const MAX_PORT = 65_535

/**
 * Adds to `env`, whose own values win.
 * @param plugins those that are enabled by name
 * @throws {StartError}
 */
export function takePrometheus(settings: Settings, plugins: readonly string[], env: Environment, note: Note): void {
  const find = (key: string) => settings.get(`prometheus.${key}`)
  const isOn = (key: string): boolean => find(key)?.value === 'true'
  const login = find('authentication.enabled')
  if (login !== undefined && !/^(true|false)$/.test(login.value))
    throw new StartError(`${login.where}: ${login.key} must be true or false`)
  const listeners = [...settings.values()].filter(({ key }) => key.startsWith('prometheus.listeners.tcp.'))
  const ip = find('tcp.ip')
  const address =
    ip && !EVERY_ADDRESS.test(ip.value) ? ip : listeners.find(({ value }) => !PORT_ON_EVERY_ADDRESS.test(value))
  const isRestricted = address !== undefined
  const [port, ...further] = [find('tcp.port') ?? [], listeners].flat()
  const number = PORT_ON_EVERY_ADDRESS.exec(port?.value ?? '')?.[1] ?? ''
  for (const { where, key } of further) note(`${where}: ${key} has no effect, because the metrics have one port`)
  if (isRestricted && !env.AMQP_PROMETHEUS_PORT)
    note(`${address.where}: there are no metrics, because their port would listen on every address`)
  if (isRestricted || find('tcp.listener')?.value === 'none') env.AMQP_PROMETHEUS_PORT ||= 'off'
  else if (port && /^[1-9]\d*$/.test(number) && Number(number) + Number(env.PORT_OFFSET || 0) <= MAX_PORT)
    env.AMQP_PROMETHEUS_PORT ||= number
  else if (port) note(`${port.where}: ${port.key} has no effect, because it is not a port`)

  if (isOn('return_per_object_metrics')) env.AMQP_PROMETHEUS_PER_OBJECT ||= '1'
  const isAskedFor = isOn('return_per_object_metrics') || plugins.includes('rabbitmq_prometheus')
  if (isOn('authentication.enabled')) env.AMQP_PROMETHEUS_ACCESS ||= 'login'
  // Such a set-up has a scrape job without a login. Whoever has set ACCESS knows Compasso's own rules.
  else if (isAskedFor && !env.ACCESS && !env.AMQP_PROMETHEUS_ACCESS) env.AMQP_PROMETHEUS_ACCESS = 'open'
}
