/** Adds what a definitions file has to a running broker. It reads the file as a start does, and declares as AMQP does. */
import { isDeepStrictEqual } from 'node:util'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import type { ChannelContext } from '../channels/context.ts'
import { addBinding, declareQueue } from '../channels/declaring.ts'
import type { Definitions, VhostDefinition } from '../definitions/definitions.ts'
import { DefinitionsError } from '../definitions/file.ts'
import { parseInSlices } from '../definitions/parse.ts'
import { metadataOf, STORED_SECTIONS } from '../definitions/stored/items.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Binding } from '../routing/exchange.ts'
import { BUILT_IN_TYPES } from '../routing/exchanges.ts'
import { comparableExchange } from '../routing/settings.ts'
import { forEachInSlices, nextSlice, noteWork } from '../slices.ts'
import { Refusal } from '../wire/refusal.ts'
import { badRequest, missing } from './errors.ts'
import { readLargeUpload } from './large-upload.ts'
import { type Answer, NO_CONTENT, type Request } from './request.ts'
import { channelOf } from './request-channel.ts'
import { listOf, readUpload } from './upload.ts'
import { withCreatorsPermissions } from './users.ts'

/** The number of entries that are declared at once, so that they share their commits. */
const AT_ONCE = 250
const STEPS_PER_ENTRY = 20
const TOPOLOGY = ['exchanges', 'queues', 'bindings']
const DIFFERS = 'it exists with other settings, and keeps them'

/** It may return why its entry is skipped. */
type Step = [what: string, work: () => Promise<string | undefined>]

/** @param vhost with it, only the policies and the topology count, and belong to this virtual host */
export async function importDefinitions(request: Request, vhost?: string): Promise<Answer> {
  const { vhosts, common, viewer } = request
  if (vhost !== undefined && !vhosts.byName.has(vhost)) throw missing('vhost_not_found')
  const file = await readFile(request)
  let topology = await readTopology(request, file, vhost, vhost === undefined ? file.vhosts : [])
  await checkEnds(request, topology.vhosts)
  const changes = vhosts.stored.changes
  const notes = await vhosts.stored
    .import(withCreatorsPermissions(request, file), vhost, viewer.login.user)
    .catch((error) => {
      throw error instanceof Refusal && error.code === 404 ? badRequest(error.why) : error
    })
  // What a queue's entry means depends on the default type that its virtual host has now.
  if (vhosts.stored.changes !== changes) topology = await readTopology(request, file, vhost, [])
  await forEachInSlices([...notes, ...topology.notes], (why) =>
    common.options.warn('a note on imported definitions', { why }),
  )

  // As in RabbitMQ, an administrator needs no permissions for an import (D48).
  const login = { user: viewer.login.user, guard: null, client: viewer.login.client }
  const hosts = [...topology.vhosts].flatMap(([name, defined]) =>
    vhosts.byName.has(name) ? { defined, channel: channelOf(vhosts.byName.get(name)!, login) } : [],
  )
  for (const stepsOf of [exchangeSteps, queueSteps, bindingSteps])
    for (const { channel, defined } of hosts) await runAll(channel, stepsOf(channel, defined))
  return NO_CONTENT
}

function readFile(request: Request): Promise<Data> {
  const upload = { body: request.body, contentType: request.contentType }
  const isLarge = upload.body.length > LISTENER_LIMITS.management.entryBytes
  return (isLarge ? readLargeUpload(upload, request.ended) : readUpload(upload)).catch((error) => {
    throw error instanceof DefinitionsError ? badRequest(error.message) : error
  })
}

/** @param added the entries of virtual hosts that are not stored yet  @throws {HttpError} */
async function readTopology(
  { vhosts, common }: Request,
  file: Data,
  vhost: string | undefined,
  added: unknown,
): Promise<Pick<Definitions, 'vhosts' | 'notes'>> {
  const types = new Map<unknown, unknown>()
  for (const { name, default_queue_type: type } of vhosts.stored.list('vhosts')) types.set(name, type)
  for (const entry of listOf(added).filter(isMap))
    types.set(entry.name, metadataOf(entry).default_queue_type ?? types.get(entry.name))
  const part: Data = { ...file, ...Object.fromEntries(STORED_SECTIONS.map((section) => [section, []])) }
  part.vhosts = [...types].map(([name, type]) => ({ name, default_queue_type: type }))
  for (const section of vhost === undefined ? [] : TOPOLOGY)
    if (Array.isArray(file[section]))
      part[section] = file[section].map((entry) => (isMap(entry) ? { ...entry, vhost } : entry))
  const conf = { enablesDeduplication: common.options.conf?.enablesDeduplication === true }
  const { vhosts: defined, problems, notes } = await parseInSlices(part, { conf })
  if (problems.length > 0) throw badRequest(problems[0]!)
  // The ends of a binding may exist already, which `checkEnds` finds out.
  return { vhosts: defined, notes: notes.filter((note) => !note.includes('the file lacks its')) }
}

/** The file's queues with names of the server are skipped, and so are their bindings. @throws {HttpError} */
async function checkEnds({ vhosts }: Request, all: Definitions['vhosts']): Promise<void> {
  for (const [name, { exchanges, queues, bindings }] of all) {
    const present = vhosts.byName.get(name)
    const hasExchange = (one: string): boolean =>
      exchanges.has(one) || BUILT_IN_TYPES.has(one) || present?.exchanges.get(one) !== undefined
    const hasQueue = (one: string): boolean => queues.has(one) || one.startsWith('amq.') || !!present?.queues.has(one)
    await forEachInSlices(bindings, (binding) => {
      const hasDestination = (binding.to === 'queue' ? hasQueue : hasExchange)(binding.destination)
      if (hasDestination && hasExchange(binding.source)) return
      throw badRequest(
        `${describe(binding)} in vhost '${name}': its ${hasDestination ? 'source' : 'destination'} does not exist`,
      )
    })
  }
}

const describe = ({ source, to, destination }: Binding): string =>
  `the binding of ${to} '${destination}' to exchange '${source}'`

/** It ends with the first batch that has a refusal. */
async function runAll({ vhost }: ChannelContext, steps: readonly Step[]): Promise<void> {
  const run = async ([what, work]: Step): Promise<void> => {
    const why = await work().catch((error) => {
      throw error instanceof Refusal && error.code !== 320 ? badRequest(`${what}: ${error.why}`) : error
    })
    if (why !== undefined) vhost.warn('skipped a part of imported definitions', { why: `${what}: ${why}` })
  }
  for (let at = 0; at < steps.length; at += AT_ONCE) {
    noteWork(AT_ONCE * STEPS_PER_ENTRY)
    await nextSlice()
    vhost.term.ended.throwIfAborted()
    for (const outcome of await Promise.allSettled(steps.slice(at, at + AT_ONCE).map(run)))
      if (outcome.status === 'rejected') throw outcome.reason
  }
}

const exchangeSteps = ({ vhost }: ChannelContext, { exchanges }: VhostDefinition): Step[] =>
  [...exchanges].map(([name, settings]) => [
    `exchange '${name}'`,
    async () => {
      const exchange = await vhost.declareExchange(name, settings)
      return isDeepStrictEqual(comparableExchange(exchange.settings), comparableExchange(settings))
        ? undefined
        : DIFFERS
    },
  ])

const queueSteps = (channel: ChannelContext, { queues }: VhostDefinition): Step[] =>
  [...queues].map(([queue, { auto_delete: autoDelete, ignored, arguments: known, ...settings }]) => [
    `queue '${queue}'`,
    () =>
      declareQueue(channel, {
        ...settings,
        queue,
        autoDelete,
        passive: false,
        arguments: { ...ignored, ...known },
      }).then(
        () => undefined,
        (error) => (error instanceof Refusal && channel.vhost.queues.has(queue) ? DIFFERS : Promise.reject(error)),
      ),
  ])

const bindingSteps = (channel: ChannelContext, { bindings }: VhostDefinition): Step[] =>
  bindings.map((binding) => [
    describe(binding),
    () =>
      addBinding(channel, binding).then(
        () => undefined,
        (error) => (error instanceof Refusal && [404, 405].includes(error.code) ? error.why : Promise.reject(error)),
      ),
  ])
