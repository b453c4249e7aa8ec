/** Debian's PostgreSQL in a temporary folder. It listens only on a socket in that folder. */
import { chownSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { endProcess, startProcess } from '../../support/child.ts'
import { waitFor } from '../../support/wait.ts'
import { execute, LIMIT_MS, TOOLS } from './project.ts'

export const POSTGRES_VERSIONS = '/usr/lib/postgresql'
const NOBODY = 65534

export type Query = (sql: string) => Promise<Record<string, unknown>[]>
export type Postgres = { env: Record<string, string>; connect(): Promise<Query>; stop(): Promise<void> }

export async function startPostgres(): Promise<Postgres> {
  const programs = join(POSTGRES_VERSIONS, readdirSync(POSTGRES_VERSIONS).sort().at(-1)!, 'bin')
  const folder = mkdtempSync(join(tmpdir(), 'compasso-postgres-'))
  // The server refuses to run as root.
  const isRoot = process.getuid!() === 0
  if (isRoot) chownSync(folder, NOBODY, NOBODY)
  const asUser = ['--pdeathsig=KILL', ...(isRoot ? [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'] : [])]
  const env = { PATH: `${programs}:${process.env.PATH}`, HOME: folder, PGDATA: folder }
  await execute('setpriv', [...asUser, 'initdb', '--no-sync', '-U', 'postgres', '-E', 'UTF8'], { cwd: folder, env })
  const server = startProcess(['setpriv', ...asUser, 'postgres', '-F', '-h', '', '-k', folder], env)
  let log = ''
  server.stderr!.on('data', (bytes) => (log += bytes))
  await waitFor(
    () => log.includes('ready to accept connections'),
    () => `PostgreSQL\n${log}`,
    LIMIT_MS,
  )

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
    async stop() {
      await Promise.all(sessions.map((session) => session.end()))
      await endProcess(server, 'SIGINT')
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
