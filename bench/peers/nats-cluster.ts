/** Runs three servers of NATS with JetStream. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../until.ts'
import { freePorts, makeFolder, runServer, type Server } from './processes.ts'

const THREE = [0, 1, 2]
const JOIN_MS = 15_000

/** @param setting a line for the block `jetstream` of the configuration */
export async function runNats(setting: string): Promise<{ servers: Server[]; target: { server: string } }> {
  const ports = await freePorts(9)
  const routes = THREE.map((i) => `nats-route://127.0.0.1:${ports[i + 3]}`).join(',')
  const servers: Server[] = []
  for (const i of THREE) {
    const folder = makeFolder(`nats-${i}`)
    const config = join(folder, 'nats.conf')
    writeFileSync(config, `jetstream {\n  store_dir: ${JSON.stringify(folder)}\n  ${setting}\n}\n`)
    const client = ['--name', `bench${i}`, '--addr', '127.0.0.1', '--port', String(ports[i])]
    const cluster = ['--cluster_name', 'bench', '--cluster', `nats://127.0.0.1:${ports[i + 3]}`, '--routes', routes]
    const args = [...client, ...cluster, '--http_port', String(ports[i + 6]), '--config', config]
    servers.push(await runServer('nats-server', args, folder, ports[i]!))
  }
  for (const i of THREE) await joins(servers[i]!, ports[i + 6]!)
  return { servers, target: { server: `127.0.0.1:${ports[0]}` } }
}

/** A new server of version 2.10 may be connected, and yet never hear from the leader. Then it is restarted. */
async function joins(server: Server, httpPort: number): Promise<void> {
  let restartAt = Date.now() + JOIN_MS
  await until(async () => {
    if (Date.now() > restartAt) {
      await server.restart()
      restartAt = Date.now() + JOIN_MS
    }
    return fetch(`http://127.0.0.1:${httpPort}/healthz`).then(
      ({ ok }) => ok,
      () => false,
    )
  }, 'a server of NATS did not join JetStream')
}
