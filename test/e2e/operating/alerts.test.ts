/** Runs the Prometheus rules of deploy/alerts.yml with `promtool test rules`. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { METRICS, type Metric } from '../../../src/platform/metrics/catalogue.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { CASES, type Case } from './alert-cases.ts'

const skip = isMissing('promtool')
const ALERTS_FILE = join(import.meta.dirname, '..', '..', '..', '..', 'deploy', 'alerts.yml')

const minutesOf = (values: string): number =>
  values.split(' ').reduce((sum, run) => sum + 1 + Number(run.split('x')[1] ?? 0), 0)

/** A case in the format of promtool. */
function testOf(alert: string, { when, series, firesAt }: Case): object {
  const expect = (minute: number, hasFired: boolean): object => ({
    expr: `group(count_over_time(ALERTS{alertname="${alert}",alertstate="firing"}[1d])) # when ${when}`,
    eval_time: `${minute}m`,
    exp_samples: hasFired ? [{ labels: '{}', value: 1 }] : [],
  })
  const silentMinutes = firesAt ?? Math.max(...Object.values(series).map(minutesOf))
  return {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({
      series: name.replace('{', '{job="compasso",'),
      values,
    })),
    promql_expr_test: [expect(silentMinutes - 1, false), ...(firesAt === undefined ? [] : [expect(firesAt, true)])],
  }
}

test('every alert has a case in which it fires, and one in which it is silent', () => {
  const alerts = readFileSync(ALERTS_FILE, 'utf8').match(/(?<=- alert: )\S+/g)
  assert.deepEqual(Object.keys(CASES).sort(), alerts?.sort())
  for (const [alert, cases] of Object.entries(CASES))
    assert.equal(new Set(cases.map(({ firesAt }) => firesAt === undefined)).size, 2, alert)
})

test('the cases have the metrics and labels that the processes report', () => {
  const names = Object.values(CASES).flatMap((cases) => cases.flatMap(({ series }) => Object.keys(series)))
  for (const name of names.filter((one) => one !== 'up{}')) {
    const metric = Object.entries<Metric>(METRICS).find(([key, { type }]) =>
      (type === 'histogram' ? ['_sum', '_count'] : ['']).some((ending) => name.startsWith(`compasso_${key}${ending}{`)),
    )?.[1]
    assert.ok(metric, name)
    const labels = name.match(/\w+(?==")/g)!.filter((label) => !['process', 'role'].includes(label))
    assert.deepEqual(labels, [metric.label, metric.inner].filter(Boolean), name)
  }
})

for (const [alert, cases] of Object.entries(CASES))
  test(`${alert} fires when it should, and only then`, { skip }, (t) => {
    const cwd = temporaryFolder(t)
    const tests = cases.map((one) => testOf(alert, one))
    // JSON is YAML too.
    writeFileSync(join(cwd, 'tests.yml'), JSON.stringify({ rule_files: [ALERTS_FILE], tests }))
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'tests.yml'], { cwd, encoding: 'utf8' })
    assert.equal(status, 0, stdout + stderr)
  })
