/**
 * Removes from node_modules what no process of the image reads. The Dockerfile runs it on the production packages, in
 * the image's own base, so the binaries that load here are those that the image needs. Licences stay.
 */
import { globSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'

/** These packages have binaries for many platforms. */
const NATIVE = ['fs-native-extensions', 'sodium-native', 'zeromq']
const UNREAD = [
  '**/*.{map,ts,cts,mts,tsbuildinfo,c,cc,cpp,h,md,bare}',
  '{*,@*/*}/{test,tests,docs,example,examples,benchmark,benchmarks}',
  // zeromq needs this package's loader. The rest compiles zeromq.
  'cmake-ts/build/!(loader.js)',
]
const LICENCE = /(licen[cs]e|notice)[^/]*\.md$/i

const cwd = resolve('node_modules')
const find = (patterns) => globSync(patterns, { cwd }).map((path) => resolve(cwd, path))

const require = createRequire(cwd)
for (const name of NATIVE) require(name)
const loaded = process.report.getReport().sharedObjects
const binaries = find(NATIVE.map((name) => `${name}/**/*.node`))

for (const path of [...binaries, ...find(UNREAD)])
  if (!loaded.includes(path) && !LICENCE.test(path)) rmSync(path, { recursive: true, force: true })
