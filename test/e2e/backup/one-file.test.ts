/** `compasso backup --tar` and its restore, with files and pipes, on a node. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'
import { packBackup } from '../../../src/maintenance/backup/pack.ts'
import { readEntries } from '../../../src/maintenance/backup/tar.ts'
import { readArchive } from '../../../src/maintenance/backup/unpack.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { askServerStatus } from '../../../src/platform/net/ask.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { fails, succeeds } from '../../support/backup.ts'
import { type Ended, PROGRAM } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

test('a backup as one file', async (t) => {
  const { nodes, start, remove } = await planNodes(1)
  const [node, cwd] = [nodes[0]!, temporaryFolder(t)]
  const { env } = node
  const client = connect({ broker: node.broker, proxy: [] })
  t.after(() => client.close(0).then(remove))
  await start()
  const say = (user: string, message: string) => client.call('publish', { user, channel: 'chat', message })
  await client.call('channel', { channel: 'chat' })
  for (const user of ['ana', 'maria']) await client.call('login', { user }).then(() => say(user, `from ${user}`))
  await Promise.all(Array.from({ length: 40 }, () => say('ana', 'x'.repeat(50_000))))
  const file = join(cwd, 'cópia.tar')
  const shell = (script: string): Promise<Ended> =>
    new Promise((resolve) => {
      const options = { cwd, env: { ...process.env, ...env, SHELL: '/bin/sh' } }
      const words = ['--norc', '-o', 'pipefail', '-c', script.replaceAll('compasso', `${process.execPath} ${PROGRAM}`)]
      const child = execFile('bash', words, options, (_, out, errors) => resolve({ code: child.exitCode, out, errors }))
      child.stdin!.end()
    })

  await t.test('it is private, leaves a mark, and removes the part of a killed run', async () => {
    fs.writeFileSync(`${file}.0123abcd.part`, 'left')
    assert.match(await succeeds(['backup', '--tar', file], env), /is complete and checked/)
    assert.deepEqual(fs.readdirSync(cwd), ['cópia.tar'])
    assert.equal(fs.statSync(file).mode & 0o777, 0o600)
    assert.match(await succeeds(['verify', '--data', file]), /is whole/)
    const metrics = async (): Promise<string> => (await fetch(`${node.health}/metrics`)).text()
    await waitFor(async () => /^compasso_backup_age_seconds/m.test(await metrics()), 'the age of the backup')
  })

  await t.test('a run that cannot write fails, and leaves the earlier file', async () => {
    const before = fs.readFileSync(file)
    assert.equal((await shell('ulimit -f 1000; compasso backup --tar cópia.tar')).code, 1)
    assert.deepEqual([fs.readdirSync(cwd), before.equals(fs.readFileSync(file))], [['cópia.tar'], true])
    for (const output of ['| head -c 1000', '>cut.tar']) {
      const { code, errors } = await shell(`ulimit -f 1000; compasso backup --tar - ${output}`)
      assert.match(errors, /no backup was made: the output could not be written/)
      assert.equal(code, 1)
    }
  })

  await t.test('a terminal and a file that is no backup are refused', async () => {
    assert.match((await shell('script -qec "compasso backup --tar -" /dev/null')).out, /a terminal would change/)
    fs.writeFileSync(join(cwd, 'notes'), 'mine')
    await fails(['backup', '--tar', join(cwd, 'notes')], env, /is not a backup.*choose a new file/)
  })

  /** Makes an archive whose reader pauses in its first long file. @returns how many entries no restore needs */
  async function needlessEntries(pause: () => Promise<unknown>): Promise<number> {
    const key = readClusterKey(node.config.keysDir)
    const url = `tcp://127.0.0.1:${node.config.peerPort}`
    const servers = async () => [
      { url, status: (await askServerStatus({ url, port: 'peers', credentials: key.credentials }))! },
    ]
    // The file must be longer than what the packer reads ahead.
    for (let n = 0; n < 5; n++) await Promise.all(Array.from({ length: 40 }, () => say('ana', 'x'.repeat(50_000))))
    const parts: Buffer[] = []
    let hasPaused = false
    const write = async (bytes: Uint8Array): Promise<void> => {
      parts.push(Buffer.from(bytes))
      if (hasPaused || bytes.length < 100_000) return
      hasPaused = true
      await pause()
    }
    await packBackup(
      { key, servers, stage: () => () => {}, note() {} },
      { name: '-', old: null, write, async commit() {} },
    )
    const { head, files } = await readArchive({ name: '-', bytes: Readable.from(parts) }, () => () => {})
    assert.ok(head.base !== undefined)
    const paths: string[] = []
    for await (const { header, body } of readEntries(Readable.from(parts))) {
      paths.push(header.name)
      for await (const _unused of body);
    }
    return paths.length - files.length - 1
  }

  await t.test('the archive goes on after an erasure has replaced its file', async () => {
    assert.ok((await needlessEntries(() => succeeds(['erase', '--user', 'maria', '--yes'], env))) > 0)
  })

  await t.test('the files stay for a slow reader, and the compaction takes effect afterwards', async () => {
    await client.call('channel', { channel: 'busy' })
    await succeeds(['keep', 'busy', '--size', '1MB', '--yes'], env)
    const { credentials } = readClusterKey(node.config.keysDir)
    const server = { url: `tcp://127.0.0.1:${node.config.peerPort}`, port: 'peers', credentials } as const
    const lag = async (): Promise<number> => {
      const { agreed, base } = await askStorage(server, 'storage', { brief: true })
      return agreed - base!.cut
    }
    const hasPolicyActed = async () => (await askStorage(server, 'storage', { brief: true })).base!.cut > 1
    await waitFor(hasPolicyActed, 'the compaction for the policy')
    const publish = () => client.call('publish', { user: 'ana', channel: 'busy', message: 'x'.repeat(50_000) })
    // The compaction will remove these from the beginning of the file that is being read.
    await Promise.all(Array.from({ length: 10 }, publish))
    const needless = await needlessEntries(async () => {
      for (let n = 0; n < 3; n++) await Promise.all(Array.from({ length: 40 }, publish))
      await waitFor(async () => (await lag()) > 0, 'an agreed compaction')
      // Nothing may happen meanwhile.
      await sleep(3000)
      assert.equal(await lag(), 1)
    })
    assert.equal(needless, 0)
    await waitFor(async () => (await lag()) === 0, 'the switch')
  })

  await t.test('a pipe restores a node with its messages and its key, which may not replace the old file', async () => {
    await say('ana', 'the last one')
    const DATA_DIR = join(cwd, 'restored')
    const { code, out, errors } = await shell(`compasso backup --tar - | DATA_DIR=restored compasso restore -`)
    assert.match(out, /Repeat later changes of users, passwords, permissions/)
    assert.equal(code, 0, out + errors)
    assert.equal(readClusterKey(join(DATA_DIR, 'keys')).reveal(), readClusterKey(node.config.keysDir).reveal())
    await node.end()
    void node.start({ DATA_DIR })
    await node.ready()
    assert.match(await succeeds(['history', 'chat', '--json'], { ...env, DATA_DIR }), /the last one/)
    await fails(['backup', '--tar', file], { ...env, DATA_DIR }, /holds a backup of cluster .*choose a new file/)
    await fails(['restore', '--check', file], { CLUSTER_SECRET: randomBytes(32).toString('hex') }, /another secret/)
  })
})
