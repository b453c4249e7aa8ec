/** Takes the opening programs from each page of docs/guide and from the READMEs, and runs them on one real cluster. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { transform } from 'esbuild'
import { PROGRAM } from '../../support/clients/command.ts'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'

const GUIDE = join(CHECKOUT, 'docs', 'guide')
/** These need Celery, a framework or a plug-in, so the tests of those features run them. */
const TESTED_ELSEWHERE = ['celery.md', 'frameworks.md', 'plug-ins.md']
const pages = readdirSync(GUIDE).filter((page) => !TESTED_ELSEWHERE.includes(page))

const run = promisify(execFile)
const project = mkdtempSync(join(tmpdir(), 'compasso-guide-'))
const noPython = packageIsMissing()
const lacksSdk = (): string | false =>
  !process.env.CI &&
  spawnSync(PYTHON, ['-c', 'import opentelemetry.sdk']).status !== 0 &&
  'opentelemetry-sdk is not installed'
let cluster: Cluster

before(async () => {
  const modules = join(project, 'node_modules')
  mkdirSync(join(modules, '.bin'), { recursive: true })
  for (const name of ['compasso-client', 'compasso-cluster']) symlinkSync(CHECKOUT, join(modules, name))
  for (const name of ['amqplib', '@types', '@opentelemetry'])
    symlinkSync(join(CHECKOUT, 'node_modules', name), join(modules, name))
  symlinkSync(PROGRAM, join(modules, '.bin', 'compasso'))
  cluster = await startCluster({ env: { AMQP_PORT: '5672' } })
  await cluster.ready
})
after(async () => {
  await cluster?.stop()
  rmSync(project, { recursive: true, force: true })
})

/** The first block of a page in a language, with the ports of this cluster. */
function blockOf(page: string, language: string): string {
  const block = new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(readFileSync(join(GUIDE, page), 'utf8'))
  assert.ok(block, `${page} has no ${language} block`)
  return block[1]!.replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => String(Number(port) + cluster.portOffset))
}

/** @returns what the program prints */
async function runProgram(language: string, source: string): Promise<string> {
  const env = { ...PYTHON_ENV, PATH: `${join(project, 'node_modules', '.bin')}${delimiter}${process.env.PATH}` }
  const options = { cwd: project, env, timeout: 60_000 }
  if (language === 'python') return (await run(PYTHON, ['-c', source], options)).stdout
  writeFileSync(join(project, 'example.mjs'), (await transform(source, { loader: 'ts' })).code)
  return (await run(process.execPath, ['example.mjs'], options)).stdout
}

async function assertOutput(page: string, language: string): Promise<void> {
  assert.equal(await runProgram(language, blockOf(page, language)), blockOf(page, 'text'))
}

test('the TypeScript programs pass the strict type checker', async () => {
  for (const page of pages) writeFileSync(join(project, `${page}.mts`), blockOf(page, 'ts'))
  const paths = {
    'compasso-client': [join(CHECKOUT, 'src/client/client.ts')],
    'compasso-cluster/testing': [join(CHECKOUT, 'src/run/testing/testing.ts')],
  }
  const compilerOptions = { noEmit: true, incremental: false, rootDir: '/', paths }
  const config = { extends: join(CHECKOUT, 'tsconfig.json'), compilerOptions, include: ['*.mts'] }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))
  const compiler = join(CHECKOUT, 'node_modules/typescript/bin/tsc')
  await run(process.execPath, [compiler, '-p', project]).catch((error) => assert.fail(error.stdout + error.stderr))
})

for (const page of pages) {
  test(`the TypeScript program of ${page} prints what the page shows`, () => assertOutput(page, 'ts'))

  const skip = noPython || (page === 'tracing.md' && lacksSdk())
  test(`the Python program of ${page} prints what the page shows`, { skip }, () => assertOutput(page, 'python'))
}

/** These programs share the queue `emails`, and a reader may begin with any of them. */
const FIRST_PROGRAMS = [
  { page: '../../README.md', language: 'js', output: 'sent to ana\n' },
  { page: '../../README.pt-BR.md', language: 'js', output: 'sent to ana\n' },
  { page: '../../clients/python/README.md', language: 'python', output: 'sent to ana\n' },
  { page: '../operate/nodes.md', language: 'ts', output: '' },
  { page: 'jobs.md', language: 'ts', output: 'sent to ana\n' },
  { page: 'jobs.md', language: 'python', output: 'sent to ana\n' },
]

for (const [index, first] of FIRST_PROGRAMS.entries())
  test(`after the ${first.language} program of ${first.page}, the other first programs work`, {
    skip: noPython,
  }, async () => {
    for (const { page, language, output } of [first, ...FIRST_PROGRAMS.filter((other) => other !== first)]) {
      const source = blockOf(page, language)
        .replace(/(?<=queue.*\(['"])emails/, `emails-${index}`)
        .replace("key: 'app.key'", `broker: '${cluster.config.brokerUrls[0]}'`)
      assert.equal(await runProgram(language, source), output, page)
    }
  })
