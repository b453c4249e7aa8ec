/** Writes a definitions file that RabbitMQ and `AMQP_DEFINITIONS` load. */
import type { Data } from '../../../protocol/envelope.ts'
import { paced } from '../inspection/pace.ts'
import type { Queue } from '../queues/queue.ts'
import { isQuorum } from '../queues/settings.ts'
import { fullVersionOf } from '../queues/versions.ts'
import { forEachInSlices } from '../slices.ts'
import { badRequest } from './errors.ts'
import { type BindingRow, bindingsOf, DEFINED_BINDING, EXCHANGE } from './objects.ts'
import { type Body, type Fields, showList } from './query.ts'
import type { Request } from './request.ts'

/** No file can declare these. */
const isReserved = (name: string): boolean => name === '' || name.startsWith('amq.')

const queueFields = ({ viewer }: Request): Fields<Queue> => ({
  name: ({ name }) => name,
  vhost: ({ vhost }) => vhost,
  durable: ({ declared }) => declared.durable,
  auto_delete: ({ declared }) => declared.auto_delete,
  // A classic queue stays one in a virtual host that has since got another default type.
  arguments: ({ declared, vhost }) => ({
    ...declared.ignored,
    ...declared.arguments,
    ...(viewer.vhost(vhost).defined.prefersQuorum && !isQuorum(declared) && { 'x-queue-type': 'classic' }),
  }),
})

/** @param name with it, the file has only this virtual host's policies and topology, and does not name it */
export function exportDefinitions(request: Request, name?: string): Promise<Body> {
  const { viewer, vhosts, common, hold } = request
  if (name !== undefined && !vhosts.byName.has(name)) throw badRequest('vhost_not_found')
  const hosts = viewer.vhostsNamed(name).filter(({ deleted }) => !deleted.aborted)
  const isExported = (queue: Queue | undefined): boolean =>
    queue !== undefined && viewer.sees(queue) && !queue.declared.exclusive && !isReserved(queue.name)
  const hasEnds = ({ vhost, to, destination }: BindingRow): boolean =>
    to === 'exchange' || isExported(vhosts.byName.get(vhost)?.queues.get(destination))
  const write = <Row>(rows: Row[], { vhost, ...others }: Fields<Row>): Promise<Body> =>
    showList(rows, name === undefined ? { vhost: vhost!, ...others } : others, new URLSearchParams())
  const ofThisVhost = (entries: Data[]): Data[] =>
    entries.flatMap(({ vhost, ...entry }) => (vhost === name ? [entry] : []))

  return paced(async () => {
    const all = vhosts.stored.export()
    const stored =
      name === undefined ? all : { policies: ofThisVhost(all.policies), parameters: ofThisVhost(all.parameters) }
    const queues = viewer.queuesOf(hosts).filter(isExported)
    const bindings: BindingRow[] = []
    await forEachInSlices(bindingsOf(hosts), (row) => hasEnds(row) && bindings.push(row))
    // RabbitMQ refuses a binding without both ends, so Compasso's own exchange comes along if it has one.
    const isBound = (own: string): boolean => bindings.some((row) => row.source === own || row.destination === own)
    const exchanges = hosts.flatMap((host) =>
      [...host.exchanges.all]
        .filter((one) => !isReserved(one.name) && (!host.isEvents(one.name) || isBound(one.name)))
        .map((one) => ({ vhost: host.name, name: one.name, settings: one.settings })),
    )
    hold(exchanges.length + bindings.length)
    const version = fullVersionOf(common.version)
    const head = JSON.stringify({ rabbit_version: version, rabbitmq_version: version, ...stored })
    return inOneObject(head, {
      queues: await write(queues, queueFields(request)),
      exchanges: await write(exchanges, EXCHANGE),
      bindings: await write(bindings, DEFINED_BINDING),
    })
  })
}

/** @param head an object in JSON, to which the lists are added */
async function* inOneObject(head: string, lists: Record<string, Body>): AsyncIterable<string> {
  yield head.slice(0, -1)
  for (const [section, list] of Object.entries(lists)) {
    yield `,"${section}":`
    yield* list
  }
  yield '}'
}
