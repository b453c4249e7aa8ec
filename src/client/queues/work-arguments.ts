/** Checks the arguments of `client.work`, and has the default of the worker's name. */
import { hostname } from 'node:os'
import { quote } from '../../protocol/errors.ts'
import type { WorkOptions } from './types.ts'
import { refuseOptions } from './upgrade/plain-steps.ts'

/** @throws {TypeError} */
export function checkArguments(queue: unknown, options: WorkOptions, handler: unknown): void {
  if (typeof queue !== 'string' || typeof options !== 'object' || options === null || typeof handler !== 'function')
    throw new TypeError(
      "work needs a queue and a handler, as in work('emails', handler) or work('emails', options, handler)",
    )
  refuseOptions(options)
  const { concurrency = 1, ahead = false, waitForQueue = false, onDone } = options
  for (const [name, flag] of Object.entries({ ahead, waitForQueue }))
    if (typeof flag !== 'boolean') throw new TypeError(`${name} must be true or false, got ${quote(flag)}`)
  if (onDone != null && typeof onDone !== 'function')
    throw new TypeError(`onDone must be a function, got ${quote(onDone)}`)
  if (!Number.isSafeInteger(concurrency) || concurrency < 1)
    throw new TypeError(`concurrency must be a whole number, 1 or more, got ${quote(concurrency)}`)
}

export const defaultName = (): string =>
  `${hostname()
    .replace(/[^\w.-]/g, '_')
    .slice(0, 48)}-${process.pid}`
