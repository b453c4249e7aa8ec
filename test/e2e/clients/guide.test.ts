/** Takes the opening programs from each page of docs/guide, and runs them on a real cluster. */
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

async function assertOutput(page: string, command: string, ...words: string[]): Promise<void> {
  const env = { ...PYTHON_ENV, PATH: `${join(project, 'node_modules', '.bin')}${delimiter}${process.env.PATH}` }
  const { stdout } = await run(command, words, { cwd: project, env, timeout: 60_000 })
  assert.equal(stdout, blockOf(page, 'text'))
}

test('the TypeScript programs pass the strict type checker', async () => {
  for (const page of pages) writeFileSync(join(project, `${page}.mts`), blockOf(page, 'ts'))
  const paths = {
    'compasso-client': [join(CHECKOUT, 'src/client/client.ts')],
    'compasso-cluster/testing': [join(CHECKOUT, 'src/testing/testing.ts')],
  }
  const compilerOptions = { noEmit: true, incremental: false, rootDir: '/', paths }
  const config = { extends: join(CHECKOUT, 'tsconfig.json'), compilerOptions, include: ['*.mts'] }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))
  const compiler = join(CHECKOUT, 'node_modules/typescript/bin/tsc')
  await run(process.execPath, [compiler, '-p', project]).catch((error) => assert.fail(error.stdout + error.stderr))
})

for (const page of pages) {
  test(`the TypeScript program of ${page} prints what the page shows`, async () => {
    const { code } = await transform(blockOf(page, 'ts'), { loader: 'ts' })
    writeFileSync(join(project, 'example.mjs'), code)
    await assertOutput(page, process.execPath, 'example.mjs')
  })

  const skip = noPython || (page === 'tracing.md' && lacksSdk())
  test(`the Python program of ${page} prints what the page shows`, { skip }, () =>
    assertOutput(page, PYTHON, '-c', blockOf(page, 'python')),
  )
}
