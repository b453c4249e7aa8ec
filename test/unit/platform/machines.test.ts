/** Locks, keys and the start on other systems and in shared folders, which are imitated. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { checkNode } from '../../../src/cli/commands/doctor/machine.ts'
import { holderOf, lockDirectory } from '../../../src/platform/disk/lock.ts'
import { listen } from '../../../src/platform/disk/lock-socket.ts'
import { imitating, type MachineFault } from '../../support/cluster/machines.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const project = join(import.meta.dirname, '..', '..', '..', '..')
const moduleOf = (path: string): string => new URL(`../../../src/platform/${path}.js`, import.meta.url).href

/** A shared folder and a folder for temporary files, and a way to run programs that use them. */
function machine(t: TestContext) {
  const root = realpathSync(temporaryFolder(t))
  const [shared, tmp] = [join(root, 'shared'), join(root, 'tmp')]
  for (const folder of [shared, tmp]) mkdirSync(folder)
  const run = async (script: string, faults: MachineFault[]) => {
    const child = spawn(process.execPath, ['--input-type=module', '-e', `${script}; process.stdin.resume()`], {
      env: { ...process.env, ...imitating(faults, shared), TMPDIR: tmp },
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const closed = once(child, 'close')
    const kill = async (): Promise<void> => {
      child.kill('SIGKILL')
      await closed
    }
    t.after(kill)
    const [said] = await Promise.race([once(child.stdout, 'data'), closed])
    return { said: String(said).trim(), child, kill }
  }
  /** Starts a process in which `tries` candidates ask for the lock at once. It says `locked` for each that gets it. */
  const lock = (faults: MachineFault[], { directory = shared, tries = 1 } = {}) => {
    const script = `const { lockDirectory } = await import('${moduleOf('disk/lock')}')
      const all = await Promise.allSettled(Array.from({ length: ${tries} }, () => lockDirectory(${JSON.stringify(directory)})))
      console.log(all.filter(({ value }) => value).map(() => 'locked').join() || all[0].reason.message)`
    return run(script, faults)
  }
  return { shared, tmp, run, lock }
}

const KINDS: [title: string, faults: MachineFault[], below: string][] = [
  ['refuses the mode of a socket', ['no socket modes'], ''],
  ['cannot hold sockets', ['no sockets'], ''],
  ['can hold neither sockets nor links', ['no sockets', 'no links'], ''],
  ['has a long path on macOS', ['macOS'], 'música '.repeat(20)],
]
for (const [title, faults, below] of KINDS)
  test(`a folder that ${title} has one holder, until that one is killed`, async (t) => {
    const { shared, tmp, lock } = machine(t)
    const directory = join(shared, below)
    const first = await lock(faults, { directory, tries: 6 })
    assert.equal(first.said, 'locked')
    const inUse = new RegExp(`in use by another process \\((pid ${first.child.pid} on|not answering)`)
    assert.match((await lock(faults, { directory })).said, inUse)
    first.child.kill('SIGSTOP')
    await assert.rejects(lockDirectory(directory), inUse)
    await first.kill()
    assert.equal(await holderOf(directory), null)
    await (await lockDirectory(directory)).release()
    assert.deepEqual([readdirSync(directory), readdirSync(tmp)], [[], []])
  })

test('a pointer of release 0.5.0 holds while its socket answers or cannot be seen', async (t) => {
  const { shared, tmp } = machine(t)
  const name = 'lock-0mabcdefg-01234567'
  const pointer = join(shared, `${name}.json`)
  writeFileSync(pointer, JSON.stringify({ folder: tmp, pid: process.pid }))
  const socket = await listen(tmp, `compasso-${name}`)
  await assert.rejects(lockDirectory(shared), /in use by another process \((pid|not answering)/)
  await socket.close()
  await assert.rejects(lockDirectory(shared), ({ message }) => message.endsWith(`has ended, delete ${pointer})`))
  rmSync(pointer)
  await (await lockDirectory(shared)).release()
})

test('under umask 0, only the owner can write to the folders that a lock creates', async (t) => {
  const { shared, lock } = machine(t)
  await lock(['umask 0'], { directory: join(shared, 'a', 'data') })
  for (const path of ['a', 'a/data']) assert.equal(statSync(join(shared, path)).mode & 0o777, 0o755)
})

test('processes agree on one cluster key in a folder without hard links and without fsync', async (t) => {
  const { shared, run } = machine(t)
  const script = `const { makeClusterKey, clusterKeyFile } = await import('${moduleOf('keys/cluster-key')}')
    const folder = ${JSON.stringify(shared)}
    makeClusterKey(folder)
    console.log((await import('node:fs')).readFileSync(clusterKeyFile(folder), 'utf8'))`
  const all = await Promise.all([1, 2, 3].map(() => run(script, ['no links', 'no fsync of folders'])))
  const [name, ...others] = readdirSync(shared)
  assert.deepEqual(others, [`${name}.unused`])
  assert.equal(statSync(join(shared, name!)).mode & 0o777, 0o600)
  for (const { said } of all) assert.equal(said, readFileSync(join(shared, name!), 'utf8').trim())
})

test('without hard links, a process has made the key even if another one puts it in place', async (t) => {
  const { shared, run } = machine(t)
  const script = `const { default: fs } = await import('node:fs')
    const { renameSync } = fs
    fs.renameSync = (from, to) => {
      renameSync(from, to)
      if (!to.endsWith('.first')) return
      renameSync(to + '/content', to.slice(0, -6))
      fs.rmdirSync(to)
    }
    await import('node:module').then((module) => module.syncBuiltinESMExports())
    const { makeClusterKey } = await import('${moduleOf('keys/cluster-key')}')
    console.log(String(makeClusterKey(${JSON.stringify(shared)})))`
  assert.equal((await run(script, ['no links'])).said, 'true')
})

test('on Windows, npm start and a lock each end with one line of advice', async (t) => {
  const { shared, lock } = machine(t)
  assert.match((await lock(['Windows'])).said, /^[^\n]*on Windows.*Docker.*WSL 2$/)
  const { start } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).scripts
  // Windows' shell runs the first command, and no other if that one fails.
  const [program, ...words] = start.split(' && ')[0].split(' ')
  assert.equal(program, 'node')
  const env = { ...process.env, ...imitating(['Windows'], shared) }
  const { status, stderr } = spawnSync(process.execPath, words, { cwd: project, env, encoding: 'utf8' })
  assert.equal(status, 1)
  assert.match(stderr, /^[^\n]*Docker.*WSL 2\n$/)
})

test('the setup and doctor accept the same versions of Node', async () => {
  const { nodeProblem } = await import(join(project, 'scripts', 'machine.mjs'))
  const good = ['26.0.0', '26.15.1', '27.0.0', '100.0.0']
  for (const version of [...good, '8.17.0', '20.20.2', '22.22.0', '24.0.0', '25.9.0']) {
    assert.equal(nodeProblem(version) === null, good.includes(version), version)
    assert.equal(checkNode(version).state === 'ok', good.includes(version), version)
  }
})
