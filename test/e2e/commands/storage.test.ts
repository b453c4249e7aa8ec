/** `keep`, `erase` and `storage` on a running cluster; then its export, a restore of its backup, and `reset`. */
import assert from 'node:assert/strict'
import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { compasso, PROGRAM } from '../../support/clients/command.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { hasNoTmux, openTerminal } from '../../support/clients/terminal.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'

function commandsOf({ portOffset, dataDir }: Cluster) {
  const env = { PORT_OFFSET: String(portOffset), DATA_DIR: dataDir }
  const run = (line: string, more: Record<string, string> = {}) => compasso(line.split(' '), { ...env, ...more }, 'y\n')
  const out = async (line: string): Promise<string> => {
    const ended = await run(line)
    assert.equal(ended.code, 0, `${line}: ${ended.out}${ended.errors}`)
    return ended.out
  }
  return { env, run, out, json: async (line: string) => JSON.parse(await out(`${line} --json`)) }
}

async function textsOf({ config }: Cluster, channel: string): Promise<unknown[]> {
  const client = withFreshReads(connect({ broker: config.brokerUrls }))
  const { items } = await client.call('history', { channel, limit: 1000 }).finally(() => client.close())
  return items.map(({ message }) => message)
}

test('retention policies and erasures from the command line', async (t) => {
  const [dataDir, backup] = [temporaryFolder(t), temporaryFolder(t)]
  const cluster = await startCluster({ servers: 2, dataDir })
  t.after(() => cluster.stop({ keepData: true }))
  await cluster.ready
  const { env, run, out, json } = commandsOf(cluster)
  const client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
  t.after(() => client.close())
  for (const user of ['ana', 'maria']) await client.call('login', { user })
  for (const channel of ['chat', 'sensors']) await client.call('channel', { channel })
  const say = (user: string, channel: string, message: string) => client.call('publish', { user, channel, message })
  for (const user of ['ana', 'maria']) await say(user, 'chat', `from ${user}`)
  for (let count = 1; count <= 40; count++) await say('ana', 'sensors', `reading ${count}`)

  await t.test('nothing changes without a terminal, without the key, or for a misspelt name', async () => {
    const [keep, erase, misspelt, keyless] = await Promise.all([
      run('keep sensors --size 2kB'),
      run('erase --user maria --json'),
      run('keep sensor 7d --yes'),
      run('erase --channel chat --yes', { ACCESS: 'keys', KEYS_DIR: backup }),
    ])
    assert.deepEqual([keep.code, erase.code, misspelt.code, keyless.code], [2, 2, 1, 1])
    assert.match(keep.out, /^Channel sensors will keep at most 2 kB\.\n\d+ lines \(.*\) would go now, for good\.\n$/)
    assert.match(keep.errors, /nothing was changed, because there is no terminal to ask at — add --yes/)
    assert.deepEqual([JSON.parse(erase.out).changed, JSON.parse(erase.out).preview.lines], [false, 2])
    assert.match(misspelt.errors, /there is no channel 'sensor' \(Did you mean sensors\?\)/)
    assert.match(keyless.errors, /there is no cluster key at/)
    assert.ok(!readdirSync(join(dataDir, 'server-1')).includes('cuts.jsonl'))
  })

  await t.test('at a terminal, only a yes sets the retention policy', { skip: hasNoTmux() }, async (t) => {
    const terminal = openTerminal(t, env)
    for (const [line, answer, result] of [
      ['keep chat --size 1B', '', 'nothing was changed'],
      ['keep chat forever', 'y', 'The rule is set'],
    ]) {
      await terminal.run(`${process.execPath} ${PROGRAM} ${line}`)
      await terminal.answer(/\[y\/N\]/, answer!)
      await terminal.shows(result!)
    }
    assert.deepEqual((await json('keep')).rules, [{ channel: 'chat', ms: 0, bytes: 0 }])
    // The retention policy of a file is listed before the file has a line.
    await out('keep --file plays 90d --yes')
    assert.match(await out('keep'), /^file plays +/m)
    await out('keep --file plays --unset --yes')
  })

  let kept: unknown[] = []
  await t.test('a retention policy removes as many lines as it has announced', async () => {
    const { preview } = await json('keep sensors --size 2kB --yes')
    // The servers switch one after the other, so a second read might reach one that still has the lines.
    kept = await waitFor(async () => {
      const texts = await textsOf(cluster, 'sensors')
      return texts.length === 40 - preview.lines && texts
    }, 'the cut')
    assert.ok(preview.lines > 0 && kept.at(-1) === 'reading 40')
    assert.match(await out('keep'), /^channel sensors +at most 2 kB$/m)
  })

  await t.test('an erasure prints its receipt, which can be seen again', async () => {
    const erased = await run('erase --user maria --yes --wait 60')
    const receipt = /erasure (\d+) of a user: 2 lines, hidden since .*\nserver 1 +clean .*\nserver 2 +clean .*\n/
    const [lines, number] = receipt.exec(erased.out) ?? assert.fail(erased.out + erased.errors)
    assert.match(erased.out, /\nnot covered: backups.*\ncomplete\n$/)
    assert.match(erased.errors, /LOG_TEXTS=0/)
    assert.ok((await out(`erase --status ${number}`)).startsWith(lines))
    const shown = await out('storage')
    assert.match(shown, new RegExp(`^sensors .* ${kept.length} .* at most 2 kB$[^]*^${number} +user .* complete$`, 'm'))
    assert.doesNotMatch(shown, /maria/)
  })

  await client.close()
  await cluster.stop({ keepData: true })

  await t.test('verify and the export read the archive', async () => {
    assert.match(await out('verify'), /^archive\/ +all 2 .*identical\nall files are identical/m)
    const exported = await out('logs export')
    const texts = exported.match(/.+/g)!.flatMap((line) => JSON.parse(line).message ?? [])
    assert.deepEqual(texts, ['from ana', ...kept])
    assert.doesNotMatch(exported, /maria/)
  })

  await t.test("one server's folder with its archive restores the cluster", async (t) => {
    for (const name of ['server-2', 'keys']) cpSync(join(dataDir, name), join(backup, name), { recursive: true })
    const restored = await startCluster({ servers: 2, dataDir: backup })
    t.after(() => restored.stop({ keepData: true }))
    await restored.ready
    const there = commandsOf(restored)
    assert.deepEqual([await textsOf(restored, 'chat'), await textsOf(restored, 'sensors')], [['from ana'], kept])
    assert.match(await there.out('keep'), /^channel sensors +at most 2 kB$/m)
    await waitFor(async () => /^archive\/ +all 2 /m.test((await there.run('verify')).out), 'equal archives')
  })

  await t.test('reset deletes the archive too', async () => {
    assert.doesNotMatch(await out('reset --yes'), /stays/)
    assert.deepEqual(readdirSync(dataDir), [])
  })
})
