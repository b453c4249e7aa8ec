/** Reads what keys can own from a running cluster: schedules, and the forwardings of AMQP. */
import { withCredentials } from '../../../client/credentials.ts'
import type { Data } from '../../../protocol/envelope.ts'
import {
  alternateForwarding,
  type BindingEnds,
  bindingForwarding,
  type DeadLetterSettings,
  deadLetterForwarding,
  type Forwarding,
  isMadeUp,
  type Owned,
  ownerOf,
  type SendNames,
  sendNameOf,
} from '../../../protocol/forwarding.ts'
import type { SharedList } from './shared-list.ts'

const DEADLINE_MS = 3000

export type Queue = { queue: string; channel: string }
export type Schedule = { schedule: string; channel: string; owner?: { name: string; key?: string } }
/** The fields of amqp/listener/saved.ts that matter here. */
type Route = Owned &
  (
    | ({ kind: 'binding' } & BindingEnds)
    | { kind: 'exchange'; name: string; settings: { alternate: string | null } }
    | ({ kind: 'queue'; name: string; settings: DeadLetterSettings } & Queue)
    | { kind: 'deleted' | 'position' }
  )

type Reader = {
  schedules(): Promise<Schedule[]>
  forwardings(): Promise<(Forwarding & Owned)[]>
  queues(): Promise<Queue[]>
}

export const describeSchedule = ({ schedule, channel }: Schedule): string =>
  `the schedule ${JSON.stringify(schedule)} of channel ${JSON.stringify(channel)}`

/** Undefined if no key is recorded, or only its name. */
export const ownerOfSchedule = ({ owner }: Schedule): string | undefined =>
  owner?.key && ownerOf(Buffer.from(owner.key, 'hex'))

/** A broker must have answered. */
export async function readOwned<T>(shared: SharedList, read: (reader: Reader) => Promise<T>): Promise<T> {
  const { connect } = await import('../../../client/client.ts')
  const client = connect({ broker: shared.reached(), ...withCredentials(shared.credentials) })
  const readAll = async <Row>(service: string): Promise<Row[]> => {
    const rows: Row[] = []
    let page: Data = {}
    do {
      page = await client.call(service, { after: page.next }, { builtIn: true, deadlineMs: DEADLINE_MS })
      rows.push(...(page[service] as Row[]))
    } while (page.next != null)
    return rows
  }
  return read({
    schedules: () => readAll('schedules'),
    forwardings: async () => forwardingsOf((await readAll<{ value: Route }>('routes')).map(({ value }) => value)),
    queues: () => readAll('queues'),
  }).finally(() => client.close(0))
}

function forwardingsOf(routes: readonly Route[]): (Forwarding & Owned)[] {
  const queues = new Map(routes.flatMap((route) => (route.kind === 'queue' ? [[route.name, route]] : [])))
  const sendNames: SendNames = (name) =>
    isMadeUp(name) && !queues.has(name) ? [] : [sendNameOf(name, queues.get(name))]
  return routes.flatMap((route) => {
    const forwarding = forwardingOf(route, sendNames)
    return forwarding === null ? [] : { ...forwarding, owners: route.owners }
  })
}

function forwardingOf(route: Route, sendNames: SendNames): Forwarding | null {
  if (route.kind === 'binding') return bindingForwarding(route, sendNames)
  if (route.kind === 'queue') return deadLetterForwarding(route.name, route.settings, sendNames)
  if (route.kind !== 'exchange' || route.settings.alternate === null) return null
  return alternateForwarding(route.name, route.settings.alternate)
}
