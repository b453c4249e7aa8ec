/** A person changes public files with the usual tools: under running servers, and on all stopped ones. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { prepareChat, retrying } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { areEqual, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ENGINES } from '../../support/cluster/engines.ts'

const NO_COPY = 'no server has a good copy of publications.jsonl'

for (const engine of ENGINES.filter(({ name }) => name !== 'rabbitmq'))
  test(`${engine.name}: changed files are repaired, and a backup helps if all copies are changed`, {
    skip: engine.isMissing(),
  }, async (t) => {
    const log = await engine.startLog(1)
    const env = { LOG_URL: log.url }
    let cluster = await startCluster({ env }).catch((error) => log.stop().then(() => Promise.reject(error)))
    const { dataDir, portOffset } = cluster
    t.after(async () => {
      await cluster.stop().finally(() => log.stop())
      rmSync(dataDir, { recursive: true, force: true })
    })
    const paths = [1, 2, 3].map((rank) => join(dataDir, `server-${rank}`, 'publications.jsonl'))
    const run = (command: string) => compasso([command], { ...env, DATA_DIR: dataDir, PORT_OFFSET: String(portOffset) })
    const count = (text: string): number => cluster.records().filter(({ msg }) => String(msg).includes(text)).length
    const publish = async (message: string): Promise<void> => {
      const client = connect({ broker: cluster.config.brokerUrls })
      try {
        const ask = retrying(client)
        await prepareChat(ask, 'samba', ['ana'])
        await ask('publish', { user: 'ana', channel: 'samba', message })
      } finally {
        await client.close(0)
      }
      const hasIt = (path: string): boolean => existsSync(path) && readFileSync(path, 'utf8').includes(message)
      await waitFor(() => areEqual(cluster.publicFiles()) && paths.every(hasIt), `equal files with ${message}`)
    }
    await cluster.ready
    await publish('hello')
    await publish('second')

    t.diagnostic('registry.json, which is made again if it is removed')
    const registries = paths.map((path) => join(path, '..', 'registry.json'))
    const names = `${JSON.stringify({ users: ['ana'], channels: ['samba'] }, null, 2)}\n`
    const listsNames = (path: string): boolean => existsSync(path) && readFileSync(path, 'utf8') === names
    await waitFor(() => registries.every(listsNames), 'three equal registries')
    rmSync(registries[0]!)
    await waitFor(() => registries.every(listsNames), 'the registry to be written again')

    t.diagnostic('the same sed -i on all running servers')
    execFileSync('sed', ['-i', '/hello/d', ...paths])
    await waitFor(() => count('was repaired') === 3, 'three repairs')
    await publish('third')
    assert.match(readFileSync(paths[0]!, 'utf8'), /hello/)

    t.diagnostic('one file is truncated, and one is appended to')
    truncateSync(paths[0]!, 10)
    appendFileSync(paths[1]!, 'a note\n')
    assert.match((await run('doctor')).out, /files +server 1: publications\.jsonl has 10 bytes instead of/)
    await waitFor(() => count('was repaired') === 5, 'two more repairs')
    await publish('fourth')
    for (const rank of [1, 2, 3]) assert.equal(cluster.starts(`server-${rank}`), 1)

    t.diagnostic('the same sed -i on all stopped servers')
    await cluster.stop({ keepData: true })
    const backup = readFileSync(paths[0]!)
    execFileSync('sed', ['-i', '/hello/d', ...paths])
    cluster = await startCluster({ env, dataDir, portOffset })
    await waitFor(() => count(NO_COPY) === 3, 'every server to say that there is no good copy')
    for (const { code, out } of await Promise.all([run('doctor'), run('verify')])) {
      assert.equal(code, 1)
      assert.match(out.replaceAll(/\s+/g, ' '), new RegExp(`${NO_COPY}.* back from a backup.* the only copy`))
      assert.doesNotMatch(out, /all files are identical/)
    }
    assert.equal(count(NO_COPY), 3)
    const warned = cluster
      .records()
      .filter(
        ({ process, level, msg }) => process === 'server-1' && Number(level) >= 40 && /jsonl|damage/.test(String(msg)),
      )
    assert.ok(warned.length <= 2, JSON.stringify(warned))
    writeFileSync(paths[1]!, backup)
    await cluster.ready
    await publish('fifth')
    assert.deepEqual(readFileSync(paths[0]!).subarray(0, backup.length), backup)
  })
