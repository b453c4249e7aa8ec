/** A listener in the test's own process, on a real cluster. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { connect } from '../../../src/client/client.ts'
import type { Requests } from '../../../src/client/requests.ts'
import { startListener } from '../../../src/listener/listener.ts'
import { waitFor } from '../../support/wait.ts'

export type TestListener = Awaited<ReturnType<typeof startTestListener>>

/** It does not wait for a term. */
export async function startTestListener(broker: string[], name = 'listener') {
  const client = connect({ broker })
  const seen = { term: null as number | null, complaints: [] as string[], isCut: false }
  // A listener that is cut off is, for the cluster, one that has died.
  const call: Requests['call'] = async (service, data, options) => {
    while (seen.isCut && !options?.signal?.aborted) await new Promise((resolve) => setTimeout(resolve, 20))
    return client.call(service, data, options)
  }
  const listener = startListener({
    call: (...request) => (seen.isCut ? call(...request) : client.call(...request)),
    name,
    admit: async (user, password) => user === 'guest' && password === 'guest',
    complain: (kind, fields) => seen.complaints.push(`${kind}: ${JSON.stringify(fields)}`),
    onTerm(term) {
      seen.term = term
    },
  })
  const server = createServer({ noDelay: true }, listener.accept).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  return Object.assign(seen, {
    port,
    url: `amqp://guest:guest@127.0.0.1:${port}`,
    active: () => waitFor(() => seen.term !== null, `listener ${name} to be active`),
    async stop() {
      seen.isCut = false
      server.close()
      await listener.stop()
      await client.close(0)
    },
  })
}
