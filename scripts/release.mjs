/**
 * Builds all that a release publishes into dist/release: both npm packages, the Python wheel and the image. It
 * publishes nothing. With a tag, it first checks that this checkout is that release:
 *   npm run release -- --tag v1.2.3
 * IMAGE, BASE_IMAGE and NPM_CONFIG_REGISTRY have the same meaning as for Compose.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { packedReadme } from './readme.mjs'
import { npmCommand, root } from './setup.mjs'

const PYTHON = 'clients/python'
/** npm and PyPI show these, and let nobody change them afterwards. */
const REGISTRY_PAGES = ['README.md', 'clients/node/README.md', `${PYTHON}/README.md`]
const TOOLS = {
  'Python with pip': ['python3', '-m', 'pip', '--version'],
  'a running Docker engine': ['docker', 'info'],
}

const read = (path) => readFileSync(join(root, path), 'utf8')
const { version } = JSON.parse(read('package.json'))
const folder = join(root, 'dist', 'release')
/** It gets its name at the end, so that nobody publishes a part of a release. */
const unfinished = `${folder}.new`

failWith(disagreements(givenTag()))
failWith(missingTools())
for (const old of [folder, unfinished]) rmSync(old, { recursive: true, force: true })
mkdirSync(unfinished, { recursive: true })
for (const words of [['pack'], ['run', 'pack:client', '--']])
  run([...npmCommand(), ...words, '--loglevel=warn', '--pack-destination', unfinished])
buildWheel()
buildImage()
renameSync(unfinished, folder)
for (const name of readdirSync(folder))
  process.stdout.write(`${(statSync(join(folder, name)).size / 1e6).toFixed(1).padStart(6)} MB  dist/release/${name}\n`)

/** @returns {string | undefined} */
function givenTag() {
  try {
    return parseArgs({ options: { tag: { type: 'string' } } }).values.tag
  } catch (error) {
    return failWith([`${error.message}; the only option is --tag v${version}`])
  }
}

/** @param {string | undefined} tag @returns {string[]} */
function disagreements(tag) {
  const ofPython = /^version = "(.*)"/m.exec(read(`${PYTHON}/pyproject.toml`))[1]
  const found = []
  if (ofPython !== version) found.push(`${PYTHON}/pyproject.toml has ${ofPython}, but package.json has ${version}`)
  if (tag === undefined) return found
  if (tag !== `v${version}`) found.push(`the tag is "${tag}", but the packages' version needs v${version}`)
  const heading = /^## (.*)/m.exec(read('CHANGELOG.md'))[1]
  if (heading.split(' ')[0] !== version || /unreleased/i.test(heading))
    found.push(`CHANGELOG.md begins with "${heading}", but must begin with ${version} as a released version`)
  for (const page of REGISTRY_PAGES)
    if (/not\s+published/.test(read(page))) found.push(`${page} says "not published", and a registry would show that`)
  return found
}

/** @returns {string[]} */
function missingTools() {
  return Object.entries(TOOLS)
    .filter(([, [command, ...words]]) => spawnSync(command, words).status !== 0)
    .map(([tool, words]) => `a release needs ${tool}, but "${words.join(' ')}" fails`)
}

/** A wheel takes files only from its project's folder, so a copy of that folder gets the licence. */
function buildWheel() {
  const copy = join(unfinished, 'python')
  for (const name of ['pyproject.toml', 'compasso'])
    cpSync(join(root, PYTHON, name), join(copy, name), { recursive: true })
  cpSync(join(root, 'LICENSE'), join(copy, 'LICENSE'))
  writeFileSync(join(copy, 'README.md'), packedReadme(PYTHON))
  run(['python3', '-m', 'pip', 'wheel', '--quiet', '--no-deps', '--wheel-dir', unfinished, copy])
  rmSync(copy, { recursive: true })
}

function buildImage() {
  const image = `${process.env.IMAGE || 'compasso'}:${version}`
  const given = ['BASE_IMAGE', 'NPM_CONFIG_REGISTRY'].filter((name) => process.env[name])
  const options = [...given.map((name) => `--build-arg=${name}`), `--label=org.opencontainers.image.version=${version}`]
  run(['docker', 'build', ...options, '--tag', image, '.'])
  run(['docker', 'save', '--output', join(unfinished, `compasso-image-${version}.tar`), image])
}

/** @param {string[]} words */
function run([command, ...words]) {
  const { status } = spawnSync(command, words, { cwd: root, stdio: ['ignore', 2, 2] })
  if (status !== 0) failWith([`"${[command, ...words].join(' ')}" has failed; its output is above`])
}

/** Ends the process if there is a problem. @param {string[]} problems */
function failWith(problems) {
  for (const problem of problems) process.stderr.write(`compasso: ${problem}\n`)
  if (problems.length > 0) process.exit(1)
}
