/** Counts the messages of a queue or a virtual host, for the management API. It needs no timer. */

/** As in RabbitMQ, a rate is that of the last complete period of this length. */
const PERIOD_MS = 5000

export const TRAFFIC_KINDS = ['publish', 'deliver_get', 'ack'] as const
export type Traffic = Partial<Record<(typeof TRAFFIC_KINDS)[number], Meter>>
type Counted = { traffic: Traffic }

class Meter {
  total = 0
  #period = 0
  #current = 0
  #previous = 0

  get perSecond(): number {
    this.add(0, performance.now())
    return (1000 * this.#previous) / PERIOD_MS
  }

  add(count: number, now: number): void {
    const period = Math.floor(now / PERIOD_MS)
    if (period !== this.#period) {
      this.#previous = period === this.#period + 1 ? this.#current : 0
      this.#current = 0
      this.#period = period
    }
    this.#current += count
    this.total += count
  }
}

/**
 * Counts one message, which may go to several queues.
 * @returns the time, so that the caller need not read the clock again
 */
export function countTraffic(kind: keyof Traffic, vhost: Counted, queues: Counted | readonly Counted[]): number {
  const now = performance.now()
  add(vhost, kind, now)
  if ('traffic' in queues) add(queues, kind, now)
  else for (let at = 0; at < queues.length; at++) add(queues[at]!, kind, now)
  return now
}

function add({ traffic }: Counted, kind: keyof Traffic, now: number): void {
  traffic[kind] ??= new Meter()
  traffic[kind].add(1, now)
}
