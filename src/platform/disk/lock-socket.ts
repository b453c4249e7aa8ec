/** The Unix sockets of which locks are made: listening on one, and asking who listens, in a folder of any length. */
import { chmod, mkdtemp, open, rmdir, symlink, unlink } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { hostname, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

/** On some systems `sun_path` has only 104 bytes, including the final zero. */
const LONGEST_PATH = 100
/** How long to wait for a holder's name. A stopped process never answers. */
const INTRODUCTION_MS = 300
/** Stands for a holder that is paused or stuck, and so does not say who it is. */
export const SILENT_HOLDER = 'not answering'

export type Listener = { close(): Promise<void> }

/** What is at a socket's path. `unknown`: connecting failed in a way that says nothing about the process. */
export type Answer = { state: 'listening' | 'unknown'; holder: string } | { state: 'abandoned' } | { state: 'missing' }

export const ownName = (): string => `pid ${process.pid} on ${hostname()}`

/** Listens on a new socket that tells every caller the name of this process. It does not keep the process alive. */
export async function listen(folder: string, name: string): Promise<Listener> {
  const server = createServer((connection) => {
    connection.on('error', () => {})
    connection.end(`${ownName()}\n`)
  })
  const bind = (path: string): Promise<void> =>
    new Promise((done, fail) => {
      server.once('error', fail)
      server.listen({ path }, done)
    })
  await withShortPath(folder, name, bind)
  server.unref()
  // Other users need this mode to ask. Docker Desktop's shared folders refuse it, and such users then find the lock taken.
  await chmod(join(folder, name), 0o777).catch(() => {})
  return { close: () => new Promise((done) => server.close(() => done())) }
}

export async function ask(folder: string, name: string): Promise<Answer> {
  return withShortPath(folder, name, askAt)
}

function askAt(path: string): Promise<Answer> {
  return new Promise((done) => {
    const connection = connect(path)
    let text = ''
    const finish = (answer: Answer): void => {
      connection.destroy()
      done(answer)
    }
    connection.setTimeout(INTRODUCTION_MS, () => finish({ state: 'listening', holder: SILENT_HOLDER }))
    connection.on('data', (bytes: Buffer) => {
      text += bytes.toString('latin1')
    })
    connection.on('end', () => finish({ state: 'listening', holder: text.trim() }))
    connection.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ECONNREFUSED') finish({ state: 'abandoned' })
      else finish(code === 'ENOENT' ? { state: 'missing' } : { state: 'unknown', holder: `${code}` })
    })
  })
}

const fits = (path: string): boolean => Buffer.byteLength(path) <= LONGEST_PATH

/** Calls `use` with a path to `name` in `folder` that is short enough for a socket's address, and valid during the call. */
async function withShortPath<T>(folder: string, name: string, use: (path: string) => Promise<T>): Promise<T> {
  if (fits(join(folder, name))) return use(join(folder, name))
  if (process.platform === 'linux') {
    const handle = await open(folder, 'r')
    try {
      return await use(`/proc/self/fd/${handle.fd}/${name}`)
    } finally {
      await handle.close()
    }
  }
  const base = fits(join(tmpdir(), 'compasso-XXXXXX', 'to', name)) ? tmpdir() : '/tmp'
  const own = await mkdtemp(join(base, 'compasso-'))
  const link = join(own, 'to')
  try {
    await symlink(resolve(folder), link)
    return await use(join(link, name))
  } finally {
    await unlink(link).catch(() => {})
    await rmdir(own).catch(() => {})
  }
}
