/** Runs Prometheus with deploy/prometheus.yml on three nodes, and asks it the queries of deploy/grafana.json. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { connect, JobError } from '../../../src/client/client.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { DEPLOY } from '../../support/cluster/hosts.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { waitFor } from '../../support/wait.ts'

type Sample = { metric: Record<string, string>; value: [time: number, value: string] }
type Panel = { title: string; targets: [{ expr: string; legendFormat?: string }] }

const LIMIT_MS = 90_000
const read = (name: string): string => readFileSync(join(DEPLOY, name), 'utf8')
const panels: Panel[] = JSON.parse(read('grafana.json')).panels
let cluster: Nodes
let prometheus: ReturnType<typeof startProcess> | null = null
let address: string

async function ask(expression: string): Promise<Sample[]> {
  const query = expression.replaceAll('$job', 'compasso').replaceAll('$__rate_interval', '1m')
  const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`)
  const { data, error } = (await response.json()) as { data: { result: Sample[] }; error?: string }
  assert.equal(error, undefined, query)
  return data.result
}

const shownBy = async (title: string): Promise<number[]> =>
  (await ask(panels.find((panel) => panel.title === title)!.targets[0].expr)).map(({ value }) => Number(value[1]))

async function untilFiring(...expected: string[]): Promise<void> {
  let firing = ''
  const isExpected = async (): Promise<boolean> => {
    const alerts = await ask('ALERTS{alertstate="firing"}')
    firing = alerts
      .map(({ metric }) => `${metric.alertname} ${metric.queue ?? metric.instance}`)
      .sort()
      .join()
    return firing === expected.join()
  }
  await waitFor(isExpected, () => `${expected}; firing: ${firing}`, LIMIT_MS, 500)
}

suite('Prometheus on three nodes', { skip: isMissing('prometheus') }, () => {
  before(async () => {
    cluster = await planNodes(3)
    await cluster.start()
    const { nodes, folder } = cluster
    const client = connect({ broker: nodes.map(({ broker }) => broker) })
    await client.call('queue.set', { queue: 'orders' })
    await client.call('channel', { channel: 'orders' }).catch(() => {})
    client.work('orders', { onError() {} }, () => Promise.reject(new JobError('no tea', { final: true })))
    const { n } = await client.call('enqueue', { channel: 'orders', payload: 'tea' })
    await assert.rejects(client.result('orders', n), { code: 'job_dead' })
    await client.close()

    const settings = read('prometheus.yml').replace(
      /10\.0\.0\.(\d):9110/g,
      (_, number) => new URL(nodes[number - 1]!.health).host,
    )
    writeFileSync(join(folder, 'prometheus.yml'), settings.replaceAll('15s', '2s'))
    writeFileSync(join(folder, 'alerts.yml'), read('alerts.yml').replaceAll('for: 1m', 'for: 4s'))
    address = `127.0.0.1:${await freePorts(1)}`
    const options = ['--config.file=prometheus.yml', '--storage.tsdb.path=series', `--web.listen-address=${address}`]
    prometheus = startProcess(['prometheus', ...options], { ...process.env, HOME: folder })
    const scraped = (): Promise<Sample[]> => ask('sum_over_time(up[5m]) > 2').catch(() => [])
    await waitFor(async () => (await scraped()).length === 3, 'three scrapes of each node', LIMIT_MS, 500)
  })
  after(() => Promise.all([endProcess(prometheus), cluster.remove()]))

  test('every panel has data, with the labels of its legend, and nothing is counted twice', async () => {
    for (const { title, targets } of panels) {
      const [sample] = await ask(targets[0].expr)
      assert.ok(sample, title)
      for (const label of targets[0].legendFormat?.match(/(?<=\{\{)\w+/g) ?? []) assert.ok(sample.metric[label], title)
    }
    assert.deepEqual(await shownBy('Dead jobs'), [1])
    assert.deepEqual(await shownBy('Servers that may still fail'), [1])
    assert.equal((await ask('compasso_memory_bytes')).length, 3)
  })

  test('each lost node raises one alert, and the alert for a dead job stays', async () => {
    const dead = 'CompassoDeadJobs orders'
    for (const node of cluster.nodes) {
      await untilFiring(dead)
      await node.end('SIGKILL')
      await untilFiring(dead, `CompassoProcessMissing ${new URL(node.health).host}`)
      assert.deepEqual(await shownBy('Nodes down'), [1])
      void node.start()
      await node.ready()
    }
    assert.doesNotMatch(await (await fetch(`http://${address}/api/v1/rules`)).text(), /lastError/)
  })
})
