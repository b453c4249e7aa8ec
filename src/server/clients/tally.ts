/** Counts the requests that a server has answered, for its metrics. */
import { createHistogram, observe } from '../../platform/metrics/histogram.ts'
import { measure } from '../../platform/metrics/measure.ts'
import type { Application } from '../../protocol/service.ts'
import type { Batch } from './replies.ts'

/** @returns a function that counts an answered batch, and how long it took */
export function createTally({ services }: Application): (batch: Batch, ms: number) => void {
  const byService = new Map([...services.keys()].map((name) => [name, { count: 0 }]))
  // Clients can make up any number of names, so these share one label.
  const unknown = { count: 0 }
  byService.set('(unknown)', unknown)
  // Prometheus sees the first increase of a counter only if it has seen the zero.
  const refusals: Record<string, number> = { unavailable: 0, internal: 0 }
  const durations = createHistogram()
  measure(() => ({
    requests_total: Object.fromEntries([...byService].map(([name, { count }]) => [name, count])),
    refusals_total: refusals,
    request_seconds: durations,
  }))
  return ({ requests, answers }, ms) => {
    observe(durations, ms, requests.length)
    for (let index = 0; index < requests.length; index++) {
      const counter = byService.get(requests[index]!.service) ?? unknown
      counter.count++
      const answer = answers[index]
      if (answer == null || !('refusal' in answer)) continue
      const { code } = answer.refusal
      refusals[code] = (refusals[code] ?? 0) + 1
    }
  }
}
