/** Writes readings in the text format of Prometheus. */
import { METRICS, type Metric, type MetricName } from './catalogue.ts'
import { BOUNDS_MS, type Histogram, sumOf } from './histogram.ts'
import type { Readings } from './measure.ts'

type Labels = Record<string, string | number>
type Sample = { metricName?: string; labels: Labels; value: number }

/** @param processes the readings of each process, with the labels that tell it from the others */
export async function toPrometheus(
  processes: readonly { labels: Labels; readings: Readings }[],
): Promise<{ type: string; text: string }> {
  // The library is loaded by the first scrape, so that it does not slow down the start of every process.
  const { AggregatorRegistry } = await import('prom-client')
  const families = Object.entries<Metric>(METRICS).flatMap(([key, { type, help, label, inner }]) => {
    const name = `compasso_${key}`
    const values = processes.flatMap(({ labels, readings }): Sample[] => {
      const value = readings[key as MetricName]
      if (value === undefined) return []
      if (type === 'histogram') return histogramSamples(name, labels, value as Histogram)
      return samplesOf(value, labels, label, inner)
    })
    return values.length === 0 ? [] : [{ name, help, type, values, aggregator: 'first' }]
  })
  const registry = AggregatorRegistry.aggregate([families])
  return { type: registry.contentType, text: await registry.metrics() }
}

function samplesOf(value: number | object, labels: Labels, label?: string, inner?: string): Sample[] {
  if (label === undefined || typeof value !== 'object') return [{ labels, value: Number(value) }]
  return Object.entries(value).flatMap(([kind, one]) => samplesOf(one ?? 0, { ...labels, [label]: kind }, inner))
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
