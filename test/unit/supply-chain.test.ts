/** What gets installed is exactly what was reviewed. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

type Locked = {
  version: string
  integrity?: string
  resolved?: string
  name?: string
  license?: string
  hasInstallScript?: true
}

const read = (file: string): string => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
const manifest = JSON.parse(read('package.json'))
const { '': _, ...locked }: Record<string, Locked> = JSON.parse(read('package-lock.json')).packages
const packagesThat = (matches: (one: Locked) => boolean): string[] =>
  Object.keys(locked).filter((path) => matches(locked[path]!))

const LICENCES = ['MIT', 'ISC', 'BSD-2-Clause', 'BSD-3-Clause', 'Apache-2.0', 'MPL-2.0', 'OFL-1.1']

test('every dependency names exactly the version that is locked', () => {
  for (const [name, version] of Object.entries({ ...manifest.dependencies, ...manifest.devDependencies }))
    assert.equal(locked[`node_modules/${name}`]?.version, version, name)
})

test("every package has a SHA-512 digest, and comes from the user's registry under its own name", () => {
  assert.deepEqual(
    packagesThat(({ integrity }) => !integrity?.startsWith('sha512-')),
    [],
  )
  assert.deepEqual(
    packagesThat(({ resolved, name }) => resolved !== undefined || name !== undefined),
    [],
  )
})

test('every package has a known licence', () => {
  assert.deepEqual(
    packagesThat(({ license = '' }) => !license.split(/ AND | OR /).every((one) => LICENCES.includes(one))),
    [],
  )
})

test('only packages that are known to work without it have an install script', () => {
  assert.deepEqual(
    packagesThat(({ hasInstallScript }) => hasInstallScript === true),
    ['node_modules/esbuild', 'node_modules/msgpackr-extract', 'node_modules/zeromq'],
  )
})

test('the image has a pinned base, and runs no install script', () => {
  const dockerfile = read('Dockerfile')
  assert.match(dockerfile, /^ARG BASE_IMAGE=node:\S+@sha256:[0-9a-f]{64}$/m)
  assert.doesNotMatch(dockerfile, /^FROM (?!\$BASE_IMAGE\b)/m)
  assert.doesNotMatch(dockerfile, /npm (ci|install)(?! --ignore-scripts)/)
})
