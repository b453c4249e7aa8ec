/** The node and the library of 0.5.0 park workflows, which this build must finish without repeating anything. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, type FullClient, type WorkflowFunction } from '../../../src/client/client.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { compileCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { waitFor } from '../../support/wait.ts'

const { commit } = releaseAt(18)

/** Starts the workers. Each workflow's id names its story. */
function work(client: FullClient, effects: string[], runIds: string[]): void {
  const mails = client.queue<string>('mails')
  mails.work(({ payload }) => void effects.push(`mail to ${payload}`))
  const handler: WorkflowFunction = async (job) => {
    const effect = (name: string) => job.run(name, () => void effects.push(`${job.id}: ${name}`))
    const loser = (name: string) => async () => {
      try {
        await job.waitFor('approval')
        await effect(`ship ${name}`)
      } catch (error) {
        await effect(`catch ${name}`)
        throw error
      } finally {
        await effect(`finally ${name}`)
      }
    }
    if (job.id === 'decided') {
      await job.race(loser('first'), () => job.sleep('limit', 1))
      await effect('between')
      await job.race(loser('second'), () => job.waitFor('go'))
      await job.sleep('replay', 1500)
    } else if (job.id === 'failed') {
      await job.run('charge', ({ id }) => runIds.push(id) === 1 && Promise.reject(new Error('no answer')))
    } else
      for (const user of ['ana', 'rui', 'eva']) {
        await job.step('mail', mails, user)
        if (user === 'rui') await job.waitFor('go')
      }
    return job.id
  }
  client.workflow('orders').work({ concurrency: 3, onError() {} }, handler)
}

test('workflows that 0.5.0 has parked finish, and repeat nothing', { skip: lacksCommit(commit) }, async (t) => {
  const build = mkdtempSync(join(tmpdir(), 'compasso-old-workflows-'))
  const stops: (() => unknown)[] = [() => rmSync(build, { recursive: true })]
  t.after(async () => {
    for (const stop of stops.toReversed()) await stop()
  })
  await compileCommit(commit, build, ['src', 'package.json', 'tsconfig.json'])
  const [effects, runIds]: [string[], string[]] = [[], []]
  const ids = ['decided', 'failed', 'repeated']
  async function startNode(connectTo: typeof connect, program?: string) {
    const { nodes, start, remove } = await planNodes(1, { DATA_DIR: join(build, 'data') }, [], program)
    stops.push(remove)
    await start()
    const client = connectTo({ broker: nodes[0]!.broker })
    stops.push(() => client.close(0))
    return { node: nodes[0]!, client, orders: client.workflow('orders') }
  }

  const library = await import(join(build, 'dist/src/client/client.js'))
  const old = await startNode(library.connect, join(build, 'dist/src/cli/main.js'))
  await old.orders.set({ backoffMs: 3_600_000 })
  await old.client.queue('mails').set()
  work(old.client, effects, runIds)
  for (const id of ids) await old.orders.start(id, null)
  const awaitsGo = async (id: string): Promise<boolean> =>
    (await old.orders.get(id))!.waits_for?.some(({ name }) => name === 'go') === true
  await waitFor(
    async () => (await awaitsGo('decided')) && (await awaitsGo('repeated')) && (await old.orders.counts()).parked === 3,
    'all workflows to be parked',
    60_000,
  )
  await old.client.close()
  await old.node.end('SIGKILL')
  assert.deepEqual(effects.splice(0).sort(), ['decided: between', 'mail to ana', 'mail to rui'])

  const { client, orders } = await startNode(connect)
  work(client, effects, runIds)
  for (const id of ['decided', 'repeated']) await orders.signal(id, 'go')
  await orders.skipWait('failed', 'charge')
  const within = { signal: AbortSignal.timeout(120_000) }
  assert.deepEqual(await Promise.all(ids.map((id) => orders.result(id, within))), ids)
  // Only the race that was still open cleans up.
  assert.deepEqual(effects.sort(), ['decided: catch second', 'decided: finally second', 'mail to eva'])
  assert.deepEqual(runIds, [runIds[0], runIds[0]])
})
