/** The packed client and the examples of docs/guide/frameworks.md in Jest, esbuild, Next.js and Bun, with a key. */
import assert from 'node:assert/strict'
import { cpSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { startCluster as startOpenCluster } from '../../../src/run/testing/testing.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { WORKFLOW_CASES } from '../../support/clients/workflow-cases.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { makeKey } from '../../support/cluster/limited.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { execute, isMissing, LIMIT_MS, PAGE, Project, TOOLS } from './project.ts'

const NODE = process.execPath

/** Statements that throw unless a job survives a handler that blocks for longer than its lease. */
const BLOCKING = `const slow = client.queue('slow-' + Math.random().toString(36).slice(2))
  await client.queue('obituaries').set()
  await slow.set({ attempts: 1, leaseMs: 2000, deadTo: 'obituaries' })
  slow.work(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3500))
  const slowJob = await slow.add(1)
  await slowJob.result()
  const { items } = await client.call('history', { channel: 'obituaries' })
  if (JSON.stringify(items).includes(slow.name)) throw new Error('the job has died')`

/** Runs a workflow with a step, one that dies, and a job that blocks. */
const APP = `import { connect, JobError } from 'compasso-client'
  async function main() {
    const client = connect({ broker: process.env.BROKER_URL, key: process.env.KEY_FILE })
    const queue = client.workflow('jobs-' + process.pid)
    const doubles = client.queue('doubles')
    await Promise.all([queue.set({ attempts: 2 }), doubles.set()])
    doubles.work((job) => 2 * job.payload)
    queue.work({ concurrency: 2, onError() {} }, (job) => {
      if (job.payload === 'bad') throw new JobError('no', { final: true })
      return job.step('double', doubles, 21)
    })
    const bad = await queue.start('bad', 'bad')
    await bad.result().catch(() => {})
    ${BLOCKING}
    console.log(await (await queue.start('parent', 'parent')).result(), (await queue.get(bad.id)).error)
    await client.close()
  }
  main()`

/** Node's own functions, such as `deserialize`, give values from outside Jest's sandbox. */
const JEST_TEST = `const library = require('compasso-client')
  const v8 = require('node:v8')
  const outside = (value) => v8.deserialize(v8.serialize(value))
  const client = library.connect({ key: process.env.KEY_FILE })
  const queue = client.queue(require('node:path').basename(__filename))
  afterAll(() => client.close())

  test('values of both realms arrive', async () => {
    await queue.set(outside({ attempts: 1 }))
    const live = client.subscribe(queue.name, { live: true })
    await live.ready
    queue.work({ concurrency: 4 }, async (job) => outside(job.payload))
    const value = { at: new Date(5), bytes: Buffer.of(1), map: new Map([[1, {}]]), list: [2n ** 60n] }
    const options = outside({ due: new Date(), meta: { a: 1 } })
    for (const sent of [value, outside(value)]) expect(await (await queue.add(sent, options)).result()).toEqual(value)
    expect((await live[Symbol.asyncIterator]().next()).value.payload).toEqual(value)
    const large = Buffer.alloc(300_000, 7)
    expect(large.equals(await (await queue.add(large)).result())).toBe(true)
    await expect(queue.add(1, outside(new Date()))).rejects.toThrow('expected an object')
    await expect(client.call('history', outside({ channel: 'none' }))).rejects.toThrow(library.CallError)
  })
  test('a handler may block', async () => {
    ${BLOCKING}
  })
  test('an export can be replaced', () => {
    jest.spyOn(library, 'connect').mockReturnValue(7)
    expect(library.connect()).toBe(7)
  })`

const JEST_CLUSTER = `test('a temporary cluster starts', async () => {
    const cluster = await require('compasso-cluster/testing').startCluster()
    const client = require('compasso-cluster').connect(cluster)
    await client.queue('jobs').set()
    await client.close()
    await cluster.stop()
  })`

function bun(): string[] {
  const builds = join(TOOLS, 'node_modules/@oven')
  return [join(builds, readdirSync(builds).sort()[0]!, 'bin/bun'), '--no-install']
}

describe('hosts of the TypeScript library', { skip: isMissing() }, () => {
  let project: Project
  let cluster: Cluster
  let client: Client
  const tool = (name: string): string => join(project.parent, 'node_modules/.bin', name)

  before(async () => {
    project = new Project()
    cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
    await Promise.all([cluster.ready, project.install('sodium-native', 'zeromq')])
    // Next.js follows no symbolic link out of the folder that has the lock file. Hard links need the same disk.
    const paths = [
      ...['node_modules', 'package.json', 'package-lock.json'].map((name) => join(TOOLS, name)),
      project.parent,
    ]
    await execute('cp', ['-al', ...paths]).catch(() => execute('cp', ['-a', ...paths]))
    project.env.KEY_FILE = makeKey(cluster.config, 'app', null)
    project.write('app.js', APP)
    client = connect({ key: project.env.KEY_FILE })
    await client.queue('emails').set()
  })
  after(async () => {
    await client?.close()
    await cluster?.stop()
    project.remove()
  })

  test('Jest without a configuration mocks and uses both packages, in several files of one process', async () => {
    // `npm pack` would write into the checkout, where e2e/clients/client-package may be packing.
    const whole = join(project.folder, 'node_modules/compasso-cluster')
    for (const path of ['package.json', 'dist/src'])
      cpSync(join(CHECKOUT, path), join(whole, path), { recursive: true })
    symlinkSync(join(CHECKOUT, 'node_modules'), join(whole, 'node_modules'))
    const { writeCommonJs } = await import(join(CHECKOUT, 'scripts/commonjs.mjs'))
    await writeCommonJs(whole, ['src/client/client', 'src/run/testing/testing'])

    project.writeExample('mocked.test.js')
    project.write('first.test.js', JEST_TEST)
    project.write('second.test.js', JEST_TEST)
    project.write('cluster.test.js', JEST_CLUSTER)
    const printed = await project.run([tool('jest'), '--runInBand', '--testTimeout=60000'])
    assert.match(printed, /Tests: +8 passed, 8 total/)
    assert.doesNotMatch(printed, /Warning|torn down/)
  })

  test('a CommonJS program has strict types', async () => {
    project.write(
      'typed.cts',
      `import { connect } from 'compasso-client'
      // @ts-expect-error a name is a text
      connect({ broker: 'x' }).call('login', { user: 7 })`,
    )
    const compiler = join(CHECKOUT, 'node_modules/typescript/bin/tsc')
    await project.run([NODE, compiler, '--strict', '--noEmit', '--module', 'node16', 'typed.cts'])
  })

  for (const [format, file] of Object.entries({ esm: 'app.mjs', cjs: 'app.cjs' }))
    test(`a bundle as ${format} runs alone, and with a key if it finds the package; otherwise it says why`, async (t) => {
      const words = /^npx esbuild (.*)/m.exec(PAGE)![1]!.replace('esm', format).replace('app.mjs', file).split(' ')
      await project.run([join(CHECKOUT, 'node_modules/.bin/esbuild'), ...words, '--minify', '--line-limit=200'])
      assert.equal(await project.run([NODE, `out/${file}`]), '42 no\n')

      const alone = join(project.parent, file)
      cpSync(join(project.folder, 'out', file), alone)
      await assert.rejects(
        project.run([NODE, alone]),
        /needs the package sodium-native, .* bundle .*--packages=external/,
      )
      const open = await startOpenCluster()
      t.after(open.stop)
      assert.equal(await project.run([NODE, alone], { KEY_FILE: undefined, BROKER_URL: open.broker }), '42 no\n')
    })

  test('Bun runs jobs and subscribes, with a key file and beside zeromq', async () => {
    assert.equal(await project.run([...bun(), 'app.js']), '42 no\n')
    project.writeExample('bun.mjs')
    assert.equal(await project.run([...bun(), 'bun.mjs']), 'ana\n')
  })

  test('Bun runs and parks workflows, without any option', async () => {
    cpSync(join(CHECKOUT, 'dist/test/support/clients/workflow-cases.js'), join(project.folder, 'cases.mjs'))
    project.write(
      'workflows.mjs',
      `import { connect } from 'compasso-client'
      import { WORKFLOW_CASES } from './cases.mjs'
      const client = connect({ key: process.env.KEY_FILE })
      for (const [title, run] of Object.entries(WORKFLOW_CASES)) await run(client).then(() => console.log(title))
      await client.close()`,
    )
    const printed = await project.run([...bun(), 'workflows.mjs'])
    const warning = /^compasso: a workflow cannot follow .*: queue careless, .*\n/gm
    assert.match(printed, warning)
    assert.equal(printed.replace(warning, ''), `${Object.keys(WORKFLOW_CASES).join('\n')}\n`)
  })

  test('a production build of Next.js adds a job in a route handler', async (t) => {
    project.writeExample('app/emails/route.js')
    project.writeExample('next.config.mjs')
    // Next.js ignores a lock file above the home folder.
    await project.run([tool('next'), 'build'], { KEY_FILE: undefined, HOME: temporaryFolder(t) })
    const [port] = await freePorts(1)
    const { printed } = project.start(t, [tool('next'), 'start', '--hostname=127.0.0.1', `--port=${port}`])
    await waitFor(() => printed().includes('Ready'), printed, LIMIT_MS)
    const response = await fetch(`http://127.0.0.1:${port}/emails`, { method: 'POST', body: '{"to":"bia"}' })
    assert.equal(response.status, 200, printed())
    client.work('emails', (job) => job.payload)
    const { n } = (await response.json()) as { n: number }
    assert.deepEqual(await client.result('emails', n), { to: 'bia' })
  })
})
