/** Virtual hosts, and their queues, exchanges and bindings. */
import { CommandError, EXIT, misuse } from '../call.ts'
import { demand, fields, listing, noVhost, pathOf, readInVhost, type Verb, type VerbCall } from './verb.ts'

const BINDING = {
  source_name: 'source',
  source_kind: () => 'exchange',
  destination_name: 'destination',
  destination_kind: 'destination_type',
  ...fields('routing_key', 'arguments'),
}

export const TOPOLOGY_VERBS: Readonly<Record<string, Verb>> = {
  add_vhost: { operands: [1, 1], banner: ({ operands: [name] }) => `Adding vhost "${name}" ...`, run: addVhost },
  delete_vhost: {
    operands: [1, 1],
    banner: ({ operands: [name] }) => `Deleting vhost "${name}" ...`,
    run: async ({ api, operands: [name = ''] }) =>
      void (await demand(api('DELETE', pathOf('vhosts', name)), noVhost(name, EXIT.badData))),
  },
  list_vhosts: listing({
    banner: () => 'Listing vhosts ...',
    columns: fields('name', 'description', 'tags', 'default_queue_type', 'tracing'),
    byDefault: ['name'],
    read: (call) => readInVhost(call, 'vhosts'),
  }),
  purge_queue: {
    operands: [1, 1],
    banner: ({ operands: [name], vhost }) => `Purging queue '${name}' in vhost '${vhost}' ...`,
    async run({ api, operands: [name = ''], vhost }) {
      const missing = new CommandError(EXIT.badData, `queue '${name}' was not found in virtual host '${vhost}'`)
      await demand(api('DELETE', pathOf('queues', vhost, name, 'contents')), missing)
    },
  },
  delete_queue: {
    operands: [1, 1],
    banner({ operands: [name], flags, vhost }) {
      const conditions = [flags['if-empty'] && 'if queue is empty ', flags['if-unused'] && 'if queue is unused ']
      return `Deleting queue '${name}' on vhost '${vhost}' ${conditions.filter(Boolean).join('and ')}...`
    },
    run: deleteQueue,
  },
  list_exchanges: listing({
    banner: ({ vhost }) => `Listing exchanges for vhost ${vhost} ...`,
    columns: fields('name', 'type', 'durable', 'auto_delete', 'internal', 'arguments'),
    byDefault: ['name', 'type'],
    read: (call) => readInVhost(call, pathOf('exchanges', call.vhost)),
  }),
  list_bindings: listing({
    banner: ({ vhost }) => `Listing bindings for vhost ${vhost}...`,
    columns: BINDING,
    byDefault: Object.keys(BINDING),
    read: (call) => readInVhost(call, pathOf('bindings', call.vhost)),
  }),
}

/** A virtual host that exists stays as it is. */
async function addVhost({ api, operands: [name = ''], flags }: VerbCall): Promise<undefined> {
  const { description, tags, 'default-queue-type': type } = flags
  const path = pathOf('vhosts', name)
  if ((await api('GET', path)) === null)
    await demand(api('PUT', path, { description, tags, default_queue_type: type }), noVhost(name))
}

async function deleteQueue({ api, operands: [name = ''], flags, vhost }: VerbCall): Promise<string[]> {
  const [path, missing] = [pathOf('queues', vhost, name), misuse('No such queue was found')]
  const { messages_ready: ready } = await demand(api('GET', path), missing)
  const conditions = (['if-empty', 'if-unused'] as const).flatMap((one) => (flags[one] ? `${one}=true` : []))
  await demand(api('DELETE', `${path}?${conditions.join('&')}`), missing)
  return [`Queue was successfully deleted with ${ready} ready messages`]
}
