/**
 * The driver for Moleculer: calls over its own TCP transport. Its README advises no option for speed. The transport
 * sets TCP_NODELAY itself, and metrics and tracing are off by default.
 */
import { ServiceBroker } from 'moleculer'
import { answer, sumsThrough } from '../../dist/bench/peers/sum.js'

/** @type {import('../driver.ts').OpenDriver<{ workers: string[], port?: number, nodeID?: string }>} */
export async function open({ workers, port, nodeID }) {
  const transporter = { type: 'TCP', options: { udpDiscovery: false, urls: workers, port: port ?? null } }
  const broker = new ServiceBroker({ nodeID, transporter, logger: false, requestTimeout: 30_000 })
  // The address that the other nodes use; by default it would be the machine's name.
  broker.registry.nodes.localNode.hostname = '127.0.0.1'
  return {
    async connect() {
      await broker.start()
      await broker.waitForServices('math')
      return sumsThrough((request) => broker.call('math.sum', request))
    },
    async serve() {
      broker.createService({ name: 'math', actions: { sum: ({ params }) => answer(params) } })
      await broker.start()
    },
  }
}
