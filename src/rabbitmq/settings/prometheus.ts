/** Turns the settings of RabbitMQ's Prometheus plug-in into variables. None of them stops the start. */
import type { Environment } from '../../platform/config/config.ts'
import type { Note, Settings } from './read.ts'
import { EVERY_ADDRESS } from './rows.ts'

const MAX_PORT = 65_535

/** Adds to `env`, whose own values win. @param plugins those that are enabled by name */
export function takePrometheus(settings: Settings, plugins: readonly string[], env: Environment, note: Note): void {
  const find = (key: string) => settings.get(`prometheus.${key}`)
  const isOn = (key: string): boolean => find(key)?.value === 'true'
  const [port, address] = [find('tcp.port'), find('tcp.ip')]
  const isRestricted = address !== undefined && !EVERY_ADDRESS.test(address.value)
  if (isRestricted && !env.AMQP_PROMETHEUS_PORT)
    note(`${address.where}: there are no metrics, because their port would listen on every address`)
  if (isRestricted || find('tcp.listener')?.value === 'none') env.AMQP_PROMETHEUS_PORT ||= 'off'
  else if (port && /^[1-9]\d*$/.test(port.value) && Number(port.value) + Number(env.PORT_OFFSET || 0) <= MAX_PORT)
    env.AMQP_PROMETHEUS_PORT ||= port.value
  else if (port) note(`${port.where}: ${port.key} has no effect, because it is not a port`)

  if (isOn('return_per_object_metrics')) env.AMQP_PROMETHEUS_PER_OBJECT ||= '1'
  const isAskedFor = isOn('return_per_object_metrics') || plugins.includes('rabbitmq_prometheus')
  if (isOn('authentication.enabled')) env.AMQP_PROMETHEUS_ACCESS ||= 'login'
  // Such a set-up has a scrape job without a login. Whoever has set ACCESS knows Compasso's own rules.
  else if (isAskedFor && !env.ACCESS && !env.AMQP_PROMETHEUS_ACCESS) env.AMQP_PROMETHEUS_ACCESS = 'open'
}
