/** Runs programs that import the package of clients/python. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

export const CHECKOUT = join(import.meta.dirname, '..', '..', '..', '..')

/** .ci/run names a Python in which the package is installed. Otherwise Debian's reads it from the checkout. */
const installed = process.env.COMPASSO_PYTHON
export const PYTHON = installed ?? '/usr/bin/python3'
export const PYTHON_ENV: NodeJS.ProcessEnv = {
  ...process.env,
  PYTHONPATH: installed === undefined ? join(CHECKOUT, 'clients', 'python') : undefined,
  PYTHONDONTWRITEBYTECODE: '1',
  PYTHONUNBUFFERED: '1',
}

/** Why the package cannot be used, or false. In CI that is an error. */
export function packageIsMissing(): string | false {
  try {
    execFileSync(PYTHON, ['-c', 'import sys, zmq, msgpack; assert sys.version_info >= (3, 11)'], { stdio: 'pipe' })
    return false
  } catch (error) {
    if (process.env.CI) throw error
    return 'Python 3.11 with python3-zmq and python3-msgpack is not installed'
  }
}
