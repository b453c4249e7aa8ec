/** Turns readings into the samples that Prometheus sees. */
import { setImmediate as turn } from 'node:timers/promises'
import { METRICS, type Metric, type MetricName } from './catalogue.ts'
import { BOUNDS_MS, type Histogram, sumOf } from './histogram.ts'
import type { Readings } from './measure.ts'
import { CONTENT_TYPE, type Sample, toText } from './text.ts'

type Labels = Sample[0]
/** The readings of each process, with the labels that tell it from the others. */
type Processes = readonly { labels: Labels; readings: Readings }[]

export async function toPrometheus(processes: Processes): Promise<{ type: string; text: string }> {
  const families = Object.entries<Metric>(METRICS).map(([key, { type, help }]) => ({
    name: `compasso_${key}`,
    type,
    help,
    samples: samplesOf(key as MetricName, processes),
  }))
  let text = ''
  for await (const piece of toText(families, () => turn())) text += piece
  return { type: CONTENT_TYPE, text }
}

function* samplesOf(key: MetricName, processes: Processes): Generator<Sample> {
  const { type, label, inner }: Metric = METRICS[key]
  for (const { labels, readings } of processes) {
    const value = readings[key]
    if (value === undefined) continue
    yield* type === 'histogram'
      ? histogramSamples(labels, value as Histogram)
      : plainSamples(value, labels, label, inner)
  }
}

function* plainSamples(value: number | object, labels: Labels, label?: string, inner?: string): Generator<Sample> {
  if (label === undefined || typeof value !== 'object') return yield [labels, Number(value)]
  for (const [kind, one] of Object.entries(value))
    yield* plainSamples(one ?? 0, Object.assign({}, labels, { [label]: kind }), inner)
}

function* histogramSamples(labels: Labels, { counts, sumMs }: Histogram): Generator<Sample> {
  for (const [bucket, le] of [...BOUNDS_MS.map((ms) => String(ms / 1000)), '+Inf'].entries())
    yield [{ ...labels, le }, sumOf(counts.slice(0, bucket + 1)), '_bucket']
  yield [labels, sumMs / 1000, '_sum']
  yield [labels, sumOf(counts), '_count']
}
