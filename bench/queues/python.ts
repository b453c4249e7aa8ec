/** Load from Python programs. A byte asks such a program for a call, and it answers with a byte when one has ended. */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { PYTHON, PYTHON_ENV } from '../../test/support/clients/python-package.ts'
import type { Connection } from '../driver.ts'
import { root as here } from '../revision.ts'
import { payloadsOf } from './jobs.ts'

const LIBRARIES = join(here, '.ci/libraries')

/** The program has the sender and the worker. @param root the checkout whose package is measured */
export async function connectPython(
  system: 'compasso' | 'rabbitmq',
  address: string,
  bytes: number,
  concurrency: number,
  root = here,
): Promise<Connection> {
  const args = [join(here, `bench/python/on_${system}.py`), address, String(concurrency), payloadsOf(bytes)(0).text]
  const env = { ...PYTHON_ENV, PYTHONPATH: join(root, 'clients/python') }
  const jobPython = startProgram(PYTHON, args, env, 'python3-zmq, python3-msgpack and python3-pika')
  // The program's start is no part of the warm-up.
  await jobPython()
  return { jobPython }
}

/** No worker takes the tasks. */
export async function connectCelery(url: string, queue: string): Promise<Connection> {
  if (!existsSync(join(LIBRARIES, 'installed'))) throw new Error('Celery is not installed; run .ci/libraries/install')
  const args = [join(here, 'bench/python/celery_delay.py'), url, queue]
  const delay = startProgram(join(LIBRARIES, 'venv/bin/python'), args, PYTHON_ENV, 'Celery')
  await delay()
  return { delay }
}

/** @returns a function that makes one call */
function startProgram(
  python: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  needs: string,
): () => Promise<void> {
  const child = spawn(python, args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
  const calls: (() => void)[] = []
  let asked = 0
  child.stdout.on('data', (ended: Buffer) => {
    for (const resolve of calls.splice(0, ended.length)) resolve()
  })
  child.once('exit', () => {
    throw new Error(`${args[0]} has ended; it needs ${needs}`)
  })
  const ask = (): void => {
    child.stdin.write(Buffer.alloc(asked))
    asked = 0
  }
  return () => {
    if (asked++ === 0) setImmediate(ask)
    return new Promise<void>((resolve) => calls.push(resolve))
  }
}
