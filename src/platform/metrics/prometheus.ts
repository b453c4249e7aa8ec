/** Writes readings in the text format of Prometheus. */
import { setImmediate as turn } from 'node:timers/promises'
import { METRICS, type Metric, type MetricName } from './catalogue.ts'
import { BOUNDS_MS, type Histogram, sumOf } from './histogram.ts'
import type { Readings } from './measure.ts'

type Labels = Record<string, string | number>
type Sample = { metricName?: string; labels: Labels; value: number }

/** Samples are written in parts of this size, so that thousands of queues do not keep the process from other work. */
const PART_SAMPLES = 1000

/** @param processes the readings of each process, with the labels that tell it from the others */
export async function toPrometheus(
  processes: readonly { labels: Labels; readings: Readings }[],
): Promise<{ type: string; text: string }> {
  // The library is loaded by the first scrape, so that it does not slow down the start of every process.
  const registry = new (await import('prom-client')).Registry()
  const texts: string[] = []
  for (const [key, metric] of Object.entries<Metric>(METRICS)) {
    const [name, values] = [`compasso_${key}`, [] as Sample[]]
    registry.registerMetric({ name, get: () => ({ ...metric, name, values: values.splice(0) }) } as never)
    const parts: string[] = []
    const writePart = async (): Promise<void> => {
      const text = await registry.getSingleMetricAsString(name)
      // Only the first part keeps the lines HELP and TYPE.
      parts.push(parts.length === 0 ? text : text.replace(/^.*\n.*\n/, ''))
    }
    for (const { labels, readings } of processes) {
      const value = readings[key as MetricName]
      if (value === undefined) continue
      const samples =
        metric.type === 'histogram'
          ? histogramSamples(name, labels, value as Histogram)
          : samplesOf(value, labels, metric.label, metric.inner)
      for (const sample of samples) if (values.push(sample) === PART_SAMPLES) await writePart().then(() => turn())
    }
    if (values.length > 0) await writePart()
    if (parts.length > 0) texts.push(parts.join('\n'))
  }
  return { type: registry.contentType, text: `${texts.join('\n\n')}\n` }
}

function* samplesOf(value: number | object, labels: Labels, label?: string, inner?: string): Generator<Sample> {
  if (label === undefined || typeof value !== 'object') return yield { labels, value: Number(value) }
  for (const [kind, one] of Object.entries(value))
    yield* samplesOf(one ?? 0, Object.assign({}, labels, { [label]: kind }), inner)
}

function histogramSamples(name: string, labels: Labels, { counts, sumMs }: Histogram): Sample[] {
  const bounds = [...BOUNDS_MS.map((ms) => ms / 1000), '+Inf']
  return [
    ...bounds.map((le, bucket) => ({
      metricName: `${name}_bucket`,
      labels: { ...labels, le },
      value: sumOf(counts.slice(0, bucket + 1)),
    })),
    { metricName: `${name}_sum`, labels, value: sumMs / 1000 },
    { metricName: `${name}_count`, labels, value: sumOf(counts) },
  ]
}
