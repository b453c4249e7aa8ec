/**
 * `npm run bench:past` fills a server with a million events, and measures what `GET /past` then costs the console. Of
 * ten events, one is a new user, one creates or deletes a playlist, and eight are publications.
 */
import { connect } from '../src/client/client.ts'
import type { Readings } from '../src/platform/metrics/measure.ts'
import type { Past } from '../src/protocol/console/past.ts'
import { startCluster } from '../test/support/cluster/cluster.ts'

const EVENTS = 1_000_000
const AT_ONCE = 2000

const cluster = await startCluster({ servers: 1 })
const client = connect({ broker: cluster.config.brokerUrls })

function write(round: number, index: number): Promise<unknown> {
  const user = `user-${index}`
  if (index % 10 === 0) return client.call('login', { user: `${user}-${round}` })
  if (index % 10 === 1)
    return client.call(round % 2 === 0 ? 'playlist.create' : 'playlist.delete', { user, name: 'mine' })
  return client.call('publish', { user, channel: 'choro', message: 'Good evening' })
}

try {
  await cluster.ready
  await client.call('channel', { channel: 'choro' })
  for (let round = 0; round < EVENTS / AT_ONCE; round++)
    await Promise.all(Array.from({ length: AT_ONCE }, (_, index) => write(round, index)))
  for (const position of [0, EVENTS, EVENTS - 1, EVENTS / 2, EVENTS / 2 + 1, 100, EVENTS]) {
    const from = performance.now()
    const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/past?position=${position}`)
    const { users } = (await response.json()) as Past
    const ms = Math.round(performance.now() - from)
    const readings = (await (await fetch(new URL('/metrics.json', cluster.healthUrl('console')))).json()) as Readings
    console.log(`position ${position}: ${users.count} users, ${ms} ms, ${Math.round(readings.memory_bytes! / 1e6)} MB`)
  }
} finally {
  await client.close()
  await cluster.stop()
}
