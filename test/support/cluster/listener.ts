/** A listener beside a cluster, as a process of its own that no launcher starts again. */
import type { ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import { endProcess, hasEnded, startProcess } from '../child.ts'
import { programOf } from '../programs/paths.ts'
import { waitFor } from '../wait.ts'
import type { Cluster } from './cluster.ts'
import { freePorts } from './ports.ts'

export type TestListener = {
  port: number
  /** With the user `guest`. */
  url: string
  healthUrl: string
  /** The current process. */
  child: ChildProcess
  /** All that it has written, also before a restart. */
  log(): string
  /** `active` or `standby`; undefined if it is neither, or does not answer. */
  standing(): Promise<string | undefined>
  becomes(standing: 'active' | 'standby'): Promise<unknown>
  /** Starts it again on the same ports. Call it after `stop`. */
  start(): void
  stop(signal?: NodeJS.Signals): Promise<void>
}

/** Waits until the cluster is ready, and then until a new listener is its active one. */
export async function startActiveListener(cluster: Cluster): Promise<TestListener> {
  await cluster.ready
  const listener = await startListener(cluster)
  await listener.becomes('active').catch(async (error) => {
    await listener.stop()
    throw error
  })
  return listener
}

/** It does not wait for a term. @param env further variables, which override the others */
export async function startListener(
  { config }: { config: Pick<Cluster['config'], 'dataDir' | 'keysDir' | 'brokerUrls'> & Partial<Cluster['config']> },
  env: Record<string, string> = {},
): Promise<TestListener> {
  const [port, healthPort] = (await freePorts(2)) as [number, number]
  const lines: string[] = []
  const spawn = (): ChildProcess => {
    const child = startProcess([process.execPath, programOf('listener')], {
      PATH: process.env.PATH,
      HOME: config.dataDir,
      ACCESS: config.access ?? '',
      KEYS_DIR: config.keysDir,
      BROKER_URL: config.brokerUrls.join(),
      AMQP_PORT: String(port),
      HEALTH_PORT: String(healthPort),
      ...env,
    })
    for (const input of [child.stdout!, child.stderr!]) createInterface({ input }).on('line', (one) => lines.push(one))
    return child
  }
  const listener: TestListener = {
    port,
    url: `amqp://guest:guest@127.0.0.1:${port}`,
    healthUrl: `http://127.0.0.1:${healthPort}/healthz`,
    child: spawn(),
    log: () => lines.join('\n'),
    standing: () =>
      fetch(listener.healthUrl, { signal: AbortSignal.timeout(2000) })
        .then((response) => response.json() as Promise<{ standing?: string }>)
        .then(
          ({ standing }) => standing,
          () => undefined,
        ),
    becomes: (standing) =>
      waitFor(
        async () => (await listener.standing()) === standing,
        () => `the listener to be ${standing}; its log ends\n${lines.slice(-20).join('\n')}`,
      ),
    start() {
      if (hasEnded(listener.child)) listener.child = spawn()
    },
    async stop(signal = 'SIGTERM') {
      listener.child.kill('SIGCONT')
      await endProcess(listener.child, signal)
    },
  }
  return listener
}
