/** Finds the versions of Python and Node that .ci/runtimes has installed. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CHECKOUT } from '../../support/clients/python-package.ts'

export type RuntimeName = `${'python' | 'node'}-${'oldest' | 'newest'}`

/** `skip` says why the runtime cannot be used, or is false. */
export type Runtime = { version: string; program: string; skip: string | false }

/** @throws in CI, if it is missing */
export function findRuntime(name: RuntimeName): Runtime {
  const [language] = name.split('-')
  const script = readFileSync(join(CHECKOUT, '.ci/runtimes'), 'utf8')
  const version = new RegExp(`\\[${name}\\]=(\\S+)`).exec(script)![1]!
  const prefix = `/opt/compasso-${language}-${version}`
  const skip = !existsSync(join(prefix, 'installed')) && `${language} ${version} is missing; run .ci/runtimes ${name}`
  if (skip && process.env.CI) throw new Error(skip)
  return { version, program: join(prefix, 'bin', language!), skip }
}
