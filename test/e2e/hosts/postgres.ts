/** Debian's PostgreSQL in a temporary folder. It listens only on a socket in that folder. */
import type { ChildProcess } from 'node:child_process'
import { chownSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { endProcess, startProcess } from '../../support/child.ts'
import { waitFor } from '../../support/wait.ts'
import { execute, LIMIT_MS, TOOLS } from './project.ts'

export const POSTGRES_VERSIONS = '/usr/lib/postgresql'
export const POOLER = '/usr/sbin/pgbouncer'
/** It is only part of a socket's name. */
const POOLER_PORT = '6432'
const NOBODY = 65534

export type Query = (sql: string) => Promise<Record<string, unknown>[]>
export type Postgres = {
  env: Record<string, string>
  connect(): Promise<Query>
  /** Starts PgBouncer, which lends a connection for each transaction. @returns the variables of its clients */
  startPooler(t: TestContext): Promise<Record<string, string>>
  stop(): Promise<void>
}

export async function startPostgres(): Promise<Postgres> {
  const programs = join(POSTGRES_VERSIONS, readdirSync(POSTGRES_VERSIONS).sort().at(-1)!, 'bin')
  const folder = mkdtempSync(join(tmpdir(), 'compasso-postgres-'))
  // The server refuses to run as root.
  const isRoot = process.getuid!() === 0
  if (isRoot) chownSync(folder, NOBODY, NOBODY)
  const asUser = ['--pdeathsig=KILL', ...(isRoot ? [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'] : [])]
  const env = { PATH: `${programs}:${process.env.PATH}`, HOME: folder, PGDATA: folder }
  await execute('setpriv', [...asUser, 'initdb', '--no-sync', '-U', 'postgres', '-E', 'UTF8'], { cwd: folder, env })
  const start = async (command: string[], whenReady: string): Promise<ChildProcess> => {
    const child = startProcess(['setpriv', ...asUser, ...command], env)
    let log = ''
    child.stderr!.on('data', (bytes) => (log += bytes))
    await waitFor(
      () => log.includes(whenReady),
      () => `${command[0]}\n${log}`,
      LIMIT_MS,
    )
    return child
  }
  const server = await start(['postgres', '-F', '-h', '', '-k', folder], 'ready to accept connections')

  const { Client } = createRequire(join(TOOLS, 'package.json'))('pg')
  const sessions: { end(): Promise<void> }[] = []
  return {
    env: { PGHOST: folder, PGUSER: 'postgres' },
    async connect() {
      const session = new Client({ host: folder, port: 5432, user: 'postgres', database: 'postgres' })
      await session.connect()
      sessions.push(session)
      return async (sql) => (await session.query(sql)).rows
    },
    async startPooler(t) {
      const settings = [
        '[databases]',
        `postgres = host=${folder} user=postgres`,
        '[pgbouncer]',
        `unix_socket_dir = ${folder}`,
        `listen_port = ${POOLER_PORT}`,
        'auth_type = any',
        'pool_mode = transaction',
      ]
      writeFileSync(join(folder, 'pooler.ini'), `${settings.join('\n')}\n`)
      const pooler = await start([POOLER, join(folder, 'pooler.ini')], 'process up')
      t.after(() => endProcess(pooler))
      return { PGPORT: POOLER_PORT }
    },
    async stop() {
      await Promise.all(sessions.map((session) => session.end()))
      await endProcess(server, 'SIGINT')
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
