/**
 * A15 of server/accounts: makes the calls of a defined user. The console lends its own rights only to a call that names
 * one AMQP queue and nothing else, and only if the user has RabbitMQ's permission for that.
 */
import type { Access, User } from '../../amqp/listener/access/users.ts'
import { CallError, type CallOptions, type Client, type Data } from '../../client/client.ts'
import type { DefinedUser } from '../../http/gateway/access/visitor.ts'
import { quote } from '../../protocol/errors.ts'
import type { Steps } from '../../services/queues/reads/job-history.ts'
import { pageSize, type QueuePage } from '../../services/queues/reads/reads.ts'
import type { OpenJob } from '../../services/queues/view.ts'
import type { Declaration, Declarations } from './declarations.ts'

const SERVICES: Readonly<Record<Access, readonly string[]>> = {
  read: [
    ...['history', 'queue.jobs', 'queue.job', 'queue:search', 'queue:dead', 'queue:results', 'upload:read'],
    ...['queue.take', 'queue.extend', 'queue.finish', 'queue.purge', 'queue.retry', 'queue.drop'],
  ],
  write: ['enqueue'],
  configure: ['queue.set', 'queue.delete'],
}
/** With one of these, a call reaches beyond its queue. */
const FURTHER_FIELDS = ['term', 'dead_to', 'send', 'user']

type Sources = { own: Client; anonymousClient: Client | undefined; declarations: Declarations }

/** The console's own rights would name the steps in queues that the user may not read. */
function hideForeignWaits(jobs: readonly OpenJob[], own: unknown): void {
  for (const job of jobs)
    if (job.waits_for !== undefined) job.waits_for = job.waits_for.filter(({ queue }) => (queue ?? own) === own)
}

export function createUserCalls(
  user: User,
  { own, anonymousClient, declarations }: Sources,
): Pick<DefinedUser, 'client' | 'mayRead'> {
  // As in RabbitMQ, whoever may write to the default exchange reaches every queue.
  const permits = (access: Access, { vhost, name }: Declaration): boolean =>
    user.permissions.get(vhost)?.patterns[access](access === 'write' ? 'amq.default' : name) === true
  const may = async (access: Access, native: unknown): Promise<boolean> => {
    const declaration = (await declarations()).get(native as string)
    return declaration !== undefined && permits(access, declaration)
  }
  const isPermitted = async (service: string, data: Data): Promise<boolean> => {
    const access = (Object.keys(SERVICES) as Access[]).find((one) => SERVICES[one].includes(service))
    const name = data.queue ?? data.channel
    const namesMore = (data.channel ?? name) !== name || FURTHER_FIELDS.some((field) => data[field] != null)
    return access !== undefined && !namesMore && may(access, name)
  }

  /** Merges the user's AMQP queues into the page that an anonymous client gets. */
  const listQueues = async (data: Data, options?: CallOptions): Promise<QueuePage> => {
    const read = async (client: Client, fields: Data): Promise<QueuePage> =>
      (await client.call<string>('queues', fields, options)) as QueuePage
    const open = anonymousClient
      ? await read(anonymousClient, data)
      : { ...(await read(own, data)), queues: [], next: null }
    const isAsked = (name: string): boolean => (data.queue ?? name) === name && name > String(data.after ?? '')
    const names = [...(await declarations())]
      .filter(([name, one]) => isAsked(name) && (permits('read', one) || permits('configure', one)))
      .map(([name]) => name)
    const all = [...new Set([...names, ...open.queues.map(({ queue }) => queue)])].sort()
    const shown = all.slice(0, pageSize(data.limit as number | undefined))
    const views = shown.map(
      async (queue) => open.queues.find((one) => one.queue === queue) ?? (await read(own, { ...data, queue })).queues,
    )
    const hasMore = open.next !== null || all.length > shown.length
    return { ...open, queues: (await Promise.all(views)).flat(), next: hasMore ? shown.at(-1)! : null }
  }

  const call = async (service: string, data: Data, options?: CallOptions): Promise<Data> => {
    if (service === 'queues') return listQueues(data, options?.deadlineMs ? { deadlineMs: options.deadlineMs } : {})
    if (await isPermitted(service, data)) {
      const reply = await own.call(service, data, options)
      const steps = service === 'queue.job' ? (reply.steps as Steps | undefined) : undefined
      if (steps != null) steps.found = steps.found.filter(({ queue }) => queue === data.queue)
      if (service === 'queue.job') hideForeignWaits([reply as OpenJob], data.queue)
      if (service === 'queue.jobs') hideForeignWaits(reply.jobs as OpenJob[], data.queue)
      return reply
    }
    if (anonymousClient !== undefined) return anonymousClient.call(service, data, options)
    const why = `the permissions of user ${quote(user.name)} do not cover this request to ${service}`
    throw new CallError('unauthorised', why, false, 'no_right')
  }
  return { client: { call: call as Client['call'] }, mayRead: (channel) => may('read', channel) }
}
