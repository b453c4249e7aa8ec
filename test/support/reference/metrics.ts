/** docs/reference/metrics.md: the catalogue of metrics, and the alerts. */
import { readFileSync } from 'node:fs'
import { BUFFERS, METRICS, type Metric } from '../../../src/platform/metrics/catalogue.ts'
import { linked } from './links.ts'
import { code, page, table, wrap } from './markdown.ts'

export const renderMetrics = (): string =>
  page('src/platform/metrics/catalogue.ts and deploy/alerts.yml', 'Metrics', [
    wrap(`This page lists the metrics and alerts for Prometheus. [Monitoring](../operate/monitoring.md) explains how to
      collect them, and the [glossary](glossary.md) defines the terms.`),
    table(['metric', 'type', 'reported by', 'meaning'], Object.entries<Metric>(METRICS).map(metricRow)),
    '## Buffers',
    wrap(`These are the values of the label \`queue\` of \`compasso_queue_length\`.
      [Overload](../internals/overload.md) explains what happens when a buffer is full.`),
    table(
      ['buffer', 'contents'],
      Object.entries(BUFFERS).map(([name, contents]) => [code(name), linked(contents)]),
    ),
    '## Alerts',
    wrap('An alert of [deploy/alerts.yml](../../deploy/alerts.yml) fires when its condition has held for its delay.'),
    table(['alert', 'meaning', 'delay', 'condition'], alertRows()),
  ])

function metricRow([name, { type, from, help, label, inner }]: [string, Metric]): string[] {
  const labels = [label, inner].filter(Boolean).join(',')
  return [code(`compasso_${name}${labels && `{${labels}}`}`), type, from, help]
}

function alertRows(): string[][] {
  const [, ...alerts] = readFileSync(new URL('../../../../deploy/alerts.yml', import.meta.url), 'utf8').split(
    '- alert: ',
  )
  return alerts.map((alert) => {
    // A value continues on lines that are indented more deeply than its key.
    const field = (key: string): string | undefined =>
      new RegExp(`^( +)${key}: >?(.*(?:\\n\\1 .*)*)`, 'm').exec(alert)?.[2]?.trim()
    return [code(alert.split('\n')[0]!), field('summary')!, field('for') ?? 'none', code(field('expr')!)]
  })
}
