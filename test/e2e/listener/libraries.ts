/** Runs programs with the clients of RabbitMQ that .ci/libraries/install has fetched. */
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { endProcess, hasEnded, startProcess } from '../../support/child.ts'
import { waitFor } from '../../support/wait.ts'

export const ROOT = join(import.meta.dirname, '..', '..', '..', '..')
const LIBRARIES = join(ROOT, '.ci', 'libraries')
export const PACKAGES = join(LIBRARIES, 'node_modules')
export const PYTHON = join(LIBRARIES, 'venv', 'bin', 'python')
/** Only a program that hangs reaches it. */
export const LIMIT_MS = 120_000

/** The reason to skip a test that needs the libraries, or false. In CI it throws instead. */
export function librariesAreMissing(): string | false {
  if (existsSync(join(LIBRARIES, 'installed'))) return false
  const reason = 'the clients of RabbitMQ are not installed; run .ci/libraries/install'
  if (process.env.CI) throw new Error(reason)
  return reason
}

/** The folder in which a program runs, and its variables. */
export type Place = { folder: string; env: Record<string, string> }

function start(t: TestContext, command: readonly string[], { folder, env }: Place) {
  const child = startProcess(command, { PATH: process.env.PATH, HOME: folder, PYTHONDONTWRITEBYTECODE: '1', ...env })
  t.after(() => endProcess(child))
  const printed = { stdout: '', all: '' }
  child.stdout!.setEncoding('utf8').on('data', (text) => (printed.stdout += text))
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (text) => (printed.all += text))
  const closed = once(child, 'close')
  const failure = (what: string): string => `${command.join(' ')} ${what}; it printed\n${printed.all}`
  const succeeds = async (): Promise<void> => {
    await waitFor(
      () => hasEnded(child),
      () => failure('to end'),
      LIMIT_MS,
    )
    const [code, signal] = await closed
    if (code !== 0) throw new Error(failure(`ended with ${signal ?? code}`))
  }
  return { child, printed, failure, succeeds }
}

/** Runs a program, which must end with code 0. @returns its standard output */
export async function run(t: TestContext, command: readonly string[], place: Place): Promise<string> {
  const { printed, succeeds } = start(t, command, place)
  await succeeds()
  return printed.stdout
}

/**
 * Starts a worker of Celery, and waits until it is ready.
 * @returns a function that lets it shut down, and fails if it has logged the loss of its connection
 */
export async function startCeleryWorker(t: TestContext, app: string, name: string, place: Place) {
  const options = [`--hostname=${name}@test`, '--concurrency=1', '--loglevel=info']
  const { child, printed, failure, succeeds } = start(
    t,
    [PYTHON, '-m', 'celery', '-A', app, 'worker', ...options],
    place,
  )
  const isReady = (): boolean => {
    if (hasEnded(child)) throw new Error(failure('has ended'))
    return printed.all.includes(`${name}@test ready.`)
  }
  await waitFor(isReady, () => failure('to be ready'), LIMIT_MS)
  return async (): Promise<void> => {
    // A worker connects again after a refusal, so its results alone would not show one.
    if (/amqp\.exceptions|Connection to broker lost/.test(printed.all)) throw new Error(failure('was refused'))
    child.kill('SIGTERM')
    await succeeds()
  }
}
