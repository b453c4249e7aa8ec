/**
 * Two machines on one network folder. Each mount of bindfs has inodes of its own, so a socket that was made through one
 * refuses connections through the other, as on two machines.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { holderOf, isLockFile, lockDirectory } from '../../../src/platform/disk/lock.ts'
import { listen } from '../../../src/platform/disk/lock-socket.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const skip = isMissing('bindfs')
const lockModule = new URL('../../../src/platform/disk/lock.js', import.meta.url).href

/** @returns the folder itself, and its mounts on two machines */
function share(t: TestContext, options: string[]): [string, string, string] {
  const root = mkdtempSync(join(tmpdir(), 'compasso-share-'))
  const [folder, ...mounts] = ['folder', 'a', 'b'].map((name) => join(root, name)) as [string, string, string]
  for (const path of [folder, ...mounts]) mkdirSync(path)
  t.after(() => {
    for (const mount of mounts) execFileSync('umount', ['--lazy', mount])
    rmSync(root, { recursive: true })
  })
  for (const mount of mounts) execFileSync('bindfs', [...options, folder, mount], { stdio: 'ignore' })
  return [folder, ...mounts]
}

async function hold(t: TestContext, directory: string) {
  const script = `await (await import(process.argv[1])).lockDirectory(process.argv[2]); console.log(); process.stdin.resume()`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, lockModule, directory], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const closed = once(child, 'close')
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
  }
  t.after(kill)
  await once(child.stdout, 'data')
  return { child, kill, inUse: new RegExp(`in use by another process \\(pid ${child.pid} on`) }
}

const FORWARDING = ['--multithreaded', '--enable-lock-forwarding']

test('a lock holds on other machines, also while its process is frozen, until it is killed', { skip }, async (t) => {
  const [folder, a, b] = share(t, FORWARDING)
  const { child, kill, inUse } = await hold(t, a)
  child.kill('SIGSTOP')
  for (const elsewhere of [b, folder]) await assert.rejects(lockDirectory(elsewhere), inUse)
  await kill()
  await (await lockDirectory(b)).release()
  assert.deepEqual(readdirSync(folder).filter(isLockFile), [])
})

test('it also holds on a file system that locks on each machine separately', { skip }, async (t) => {
  const [folder, a, b] = share(t, [])
  const { kill, inUse } = await hold(t, a)
  for (const elsewhere of [b, folder]) await assert.rejects(lockDirectory(elsewhere), inUse)
  await kill()
  assert.equal(await holderOf(a), null)
  await (await lockDirectory(b)).release()
})

test('the socket of release 0.5.0 on another machine holds, until the file that is named goes', { skip }, async (t) => {
  const [, a, b] = share(t, FORWARDING)
  const socket = await listen(a, 'unseen')
  t.after(socket.close)
  renameSync(join(a, 'unseen'), join(a, 'lock-0mabcdefg-01234567'))
  const { message } = await lockDirectory(b).then(
    () => assert.fail('both have the lock'),
    (error: Error) => error,
  )
  rmSync(/if it has ended, delete (\S+)\)$/.exec(message)![1]!)
  await (await lockDirectory(b)).release()
})
