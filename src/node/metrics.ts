/** The metrics of a node's own roles, so that Prometheus needs one target for each host. */
import { reachable } from '../cluster/plan.ts'
import type { Config } from '../platform/config/config.ts'
import type { Readings } from '../platform/metrics/measure.ts'
import { getJson } from '../platform/net/http.ts'
import { type Scrape, scrapePath } from '../platform/process/health.ts'
import { HEALTH_OFFSETS } from '../protocol/ports.ts'
import type { NodeRole } from './roles.ts'

const LIMIT_MS = 5000

/** It asks their health ports, because some roles live in another thread. */
export const scrapeRoles =
  ({ bindHost, healthPort, name }: Config, roles: readonly NodeRole[], token: string | undefined): Scrape =>
  (hidesAmqp) =>
    Promise.all(
      roles.map(async (role) => {
        const url = `http://${reachable(bindHost)}:${healthPort + HEALTH_OFFSETS[role]}${scrapePath(hidesAmqp)}`
        const readings = await getJson(url, LIMIT_MS, token).then(
          (its) => ({ ...(its as Readings), up: 1 }),
          () => ({ up: 0 }),
        )
        return { labels: { process: role === 'server' ? name : role, role }, readings }
      }),
    )
