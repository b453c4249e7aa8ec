/**
 * Each file of `npm run release` runs a job outside the checkout, and so does the Python library from git. The files
 * are built in a new clone, unless RELEASE_DIR names those that are about to be published.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { makeRepository, USER_ENV } from '../support/clients/installing.ts'
import { CHECKOUT } from '../support/clients/python-package.ts'
import { waitFor } from '../support/wait.ts'
import { runScript } from './manual.ts'
import { MINUTE_MS } from './project.ts'

const read = (path: string): string => readFileSync(join(CHECKOUT, path), 'utf8')
const { version } = JSON.parse(read('package.json'))
const CLIENT = `compasso-client-${version}.tgz`
const CLUSTER = `compasso-cluster-${version}.tgz`
const IMAGE = `compasso-image-${version}.tar`
const WHEEL = `compasso-${version}-py3-none-any.whl`

/** The container, and an image that this test builds, have this name. */
const name = `compasso-artifacts-${process.pid}`
const home = mkdtempSync(join(tmpdir(), 'compasso-artifacts-'))
const repository = join(home, 'repository.git')
const files = process.env.RELEASE_DIR ?? join(home, 'clone/dist/release')
const env = { BASE_IMAGE: 'node:26-bookworm-slim', ...USER_ENV, IMAGE: name }

const shell = (script: string, cwd = home): Promise<string> => runScript(script, { cwd, env })
const addressOf = (port: number): Promise<string> => shell(`docker port ${name} ${port}`)

/** Makes a project with the first program of a document, which then connects to the container. */
async function projectWith(file: string, document: string, language: string): Promise<string> {
  const folder = mkdtempSync(join(home, 'project-'))
  const [, program] = new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(read(document))!
  writeFileSync(join(folder, file), program!.replaceAll('127.0.0.1:5555', await addressOf(5555)))
  return folder
}

const installWithNpm = (...packages: string[]): string =>
  `echo {} >package.json; npm install --prefer-offline --no-audit ${packages.map((one) => `'${files}/${one}'`).join(' ')} >&2`

/** This compiles twice and builds an image, so it gets more time than a step of the manual. */
async function buildInClone(): Promise<void> {
  await shell(`git clone ${repository} clone`)
  await promisify(execFile)('npm', ['run', 'release'], { cwd: join(home, 'clone'), env, timeout: 15 * MINUTE_MS })
}

before(async () => {
  await makeRepository(repository)
  if (process.env.RELEASE_DIR === undefined) await buildInClone()
  const [, image] = /^Loaded image: (.*)/m.exec(await shell(`docker load --input '${files}/${IMAGE}'`))!
  await shell(`docker run --detach --name ${name} --health-interval 1s -p 127.0.0.1::5555 -p 127.0.0.1::8080 ${image}`)
  const health = (): Promise<string> => shell(`docker container inspect --format '{{.State.Health.Status}}' ${name}`)
  await waitFor(async () => (await health()) === 'healthy', 'a healthy container', 2 * MINUTE_MS, 500)
})
after(async () => {
  await shell(`docker rm --force --volumes ${name} || true; docker image rm ${name}:${version} || true`)
  rmSync(home, { recursive: true, force: true })
})

test('a release has four files', () => {
  assert.deepEqual(readdirSync(files).sort(), [WHEEL, CLIENT, CLUSTER, IMAGE])
})

test("the client's package runs the README's job on the image", async () => {
  const project = await projectWith('job.mjs', 'README.md', 'js')
  assert.equal(await shell(`${installWithNpm(CLIENT)}; node job.mjs`, project), 'sent to ana')
})

test("the cluster's package runs the job of the guide to testing", async () => {
  const project = await projectWith('job.mts', 'docs/guide/testing.md', 'ts')
  assert.equal(await shell(`${installWithNpm(CLIENT, CLUSTER)}; node job.mts`, project), '42')
})

for (const [way, source] of [
  ['its wheel', join(files, WHEEL)],
  ['git', `git+file://${repository}#subdirectory=clients/python`],
])
  test(`the Python library from ${way} runs its README's job on the image`, async () => {
    const project = await projectWith('job.py', 'clients/python/README.md', 'python')
    const install = `python3 -m venv venv; venv/bin/pip install --quiet --no-compile '${source}' >&2`
    assert.equal(await shell(`${install}; venv/bin/python -I job.py`, project), 'sent to ana')
  })

test('the wheel has its licence and types, and no link to a file that it lacks', async () => {
  await shell(`python3 -m zipfile --extract '${files}/${WHEEL}' wheel`)
  const packed = (path: string): string => readFileSync(join(home, 'wheel', path), 'utf8')
  assert.equal(packed(`compasso-${version}.dist-info/licenses/LICENSE`), read('LICENSE'))
  assert.equal(packed('compasso/py.typed'), read('clients/python/compasso/py.typed'))
  assert.doesNotMatch(packed(`compasso-${version}.dist-info/METADATA`), /\]\(\.\.\//)
})

test("the image serves the console's page with its libraries and fonts", async () => {
  const origin = `http://${await addressOf(8080)}`
  const textOf = async (path: string): Promise<string> =>
    (await fetch(origin + path, { headers: { accept: 'text/html' } })).text()
  const paths: string[] = `${await textOf('/')}${await textOf('/page/all.css')}`.match(/\/page\/[\w@/.-]+\.\w+/g) ?? []
  for (const file of ['preact/hooks.js', 'serif-italic.woff2']) assert.ok(paths.includes(`/page/lib/${file}`))
  for (const path of paths) assert.equal((await fetch(origin + path)).status, 200, path)
})

test('every dependency loads in the image, which has no sources, maps or binaries of other platforms', async () => {
  const dependencies = Object.keys(JSON.parse(read('package.json')).dependencies)
  const code = `for (const name of ${JSON.stringify(dependencies)}) await import(name)`
  assert.equal(await shell(`docker exec ${name} node --input-type=module -e '${code}' 2>&1`), '')
  const paths = (await shell(`docker exec ${name} find /opt/compasso -type f`)).split('\n')
  assert.deepEqual(
    paths.filter((path) => /\.(map|ts|tsbuildinfo|bare)$|(darwin|win32|android).*\.node$/.test(path)),
    [],
  )
  for (const path of ['node_modules/zeromq/LICENSE.txt', 'dist/src/console/page/lib/LICENSES'])
    assert.ok(paths.includes(`/opt/compasso/${path}`), path)
})
