/** The client library for tests that must pass on a busy machine. */
import { type Client, connect } from '../../../src/client/client.ts'
import type { ReplyOf, RequestOf, ServiceName } from '../../../src/client/types.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { untilCertain } from './clients.ts'
import { WAIT_TIMEOUT_MS } from './operator.ts'

/** Connects a client whose calls have a long deadline by default. */
export function connectPatiently({ config }: Cluster): Omit<Client, 'clock'> {
  const client = connect({ broker: config.brokerUrls, proxy: config.proxyOutUrls })
  return {
    ...client,
    call: (service, data, options) => client.call(service, data, { deadlineMs: WAIT_TIMEOUT_MS, ...options }),
  }
}

export type PatientClient = ReturnType<typeof connectPatiently>

/** Repeats a read until its answer is not stale. A server gives such answers while it hears no quorum. */
export const readFresh = <Name extends ServiceName>(
  client: PatientClient,
  service: Name,
  data: RequestOf<Name>,
): Promise<ReplyOf<Name>> => untilCertain(() => client.call(service, data))

/** Gives a client whose `call` repeats every read that is answered as stale, because that may lack the last write. */
export function withFreshReads<Given extends Client>(client: Given): Given {
  const call: Client['call'] = (service, data, options) => untilCertain(() => client.call(service, data, options))
  return Object.create(client, { call: { value: call } })
}
