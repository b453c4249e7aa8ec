/** The metrics of a node's own roles, so that Prometheus needs one target for each host. */

import { shared } from '../../platform/base/shared.ts'
import type { Config } from '../../platform/config/config.ts'
import { reachable } from '../../platform/config/peers.ts'
import type { Readings } from '../../platform/metrics/measure.ts'
import { getJson } from '../../platform/net/http.ts'
import { type Scrape, scrapePath } from '../../platform/process/health.ts'
import { healthPortOf } from '../../platform/process/health-ports.ts'
import type { NodeRole } from './roles.ts'

const LIMIT_MS = 5000

/**
 * It asks their health ports, because some roles live in another thread. Simultaneous scrapes share their answers, so
 * that they do not multiply the node's connections.
 */
export function scrapeRoles(config: Config, roles: readonly NodeRole[], token: string | undefined): Scrape {
  const ask = async (role: NodeRole, hidesAmqp: boolean) => {
    const url = `http://${reachable(config.bindHost)}:${healthPortOf(config, role)}${scrapePath(hidesAmqp)}`
    const readings = await getJson(url, LIMIT_MS, token).then(
      (its) => ({ ...(its as Readings), up: 1 }),
      () => ({ up: 0 }),
    )
    return { labels: { process: role === 'server' ? config.name : role, role }, readings }
  }
  const scrape = (hidesAmqp: boolean) => shared(() => Promise.all(roles.map((role) => ask(role, hidesAmqp))))
  const [withoutAmqp, withAmqp] = [scrape(true), scrape(false)]
  return (hidesAmqp) => (hidesAmqp ? withoutAmqp() : withAmqp())
}
