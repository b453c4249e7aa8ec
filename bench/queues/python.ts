/** Whole jobs in a Python program, which has the sender and the worker. A byte asks it for a job, or ends one. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { PYTHON, PYTHON_ENV } from '../../test/support/clients/python-package.ts'
import type { Connection } from '../driver.ts'
import { root as here } from '../revision.ts'
import { payloadsOf } from './jobs.ts'

/** @param root the checkout whose package is measured */
export function connectPython(
  system: 'compasso' | 'rabbitmq',
  address: string,
  bytes: number,
  concurrency: number,
  root = here,
): Connection {
  const args = [join(here, `bench/python/on_${system}.py`), address, String(concurrency), payloadsOf(bytes)(0).text]
  const env = { ...PYTHON_ENV, PYTHONPATH: join(root, 'clients/python') }
  const child = spawn(PYTHON, args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
  const calls: (() => void)[] = []
  let asked = 0
  child.stdout.on('data', (ended: Buffer) => {
    for (const resolve of calls.splice(0, ended.length)) resolve()
  })
  child.once('exit', () => {
    throw new Error(`${args[0]} has ended; it needs python3-zmq, python3-msgpack and python3-pika`)
  })
  const ask = (): void => {
    child.stdin.write(Buffer.alloc(asked))
    asked = 0
  }
  return {
    jobPython() {
      if (asked++ === 0) setImmediate(ask)
      return new Promise<void>((resolve) => calls.push(resolve))
    },
  }
}
