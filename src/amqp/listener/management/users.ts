/** The routes for users, their permissions and virtual hosts. Only a viewer who may manage users reaches them (D48). */
import { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { isEmpty } from '../definitions/schemas.ts'
import { fullPermissions } from '../definitions/stored/items.ts'
import { map, readBody, text } from './bodies.ts'
import { deleteEntry, listEntries, putEntry, showEntry } from './entries.ts'
import { badRequest, notFound } from './errors.ts'
import type { Body } from './query.ts'
import { type Answer, afterPut, NO_CONTENT, type Request } from './request.ts'

const tags = z.union([text, z.array(text)], 'must be a text or a list of texts')

/** The readers of definitions check the rest. */
const USER = z.object({
  tags,
  password: text.optional(),
  password_hash: text.nullish(),
  hashing_algorithm: text.nullish(),
  limits: z.unknown().optional(),
})
const NAMES = z.object({ users: z.array(text) })
const TOPIC_PERMISSIONS = z.object({ exchange: text, write: text, read: text })
const PERMISSIONS = z.object({ configure: text, write: text, read: text })
const FIRST_PERMISSIONS = z.object({ permissions: map.pipe(z.record(z.string(), PERMISSIONS)) })

const lacking = z.literal([false, 'false'], 'Compasso does not have this').nullish()
const VHOST = z.object({
  description: text.nullish(),
  tags: tags.nullish(),
  default_queue_type: text.nullish(),
  defaultqueuetype: text.nullish(),
  tracing: lacking,
  protected_from_deletion: lacking,
})

export const listUsers = (request: Request): Promise<Body> => listEntries(request, 'users')
export const listUsersWithoutPermissions = (request: Request): Promise<Body> =>
  listEntries(request, 'users', ({ name }) => request.vhosts.stored.users.get(name as string)?.permissions.size === 0)
export const showUser = (request: Request, name: string): Body => showEntry(request, 'users', { name })

function refuseIfProtected({ viewer }: Pick<Request, 'viewer'>, name: string): void {
  if (!viewer.mayChangeUser(name)) throw badRequest('Protected users cannot be modified via the HTTP API')
}

export function deleteUser(request: Request, name: string): Promise<Answer> {
  refuseIfProtected(request, name)
  return deleteEntry(request, 'users', { name })
}

/**
 * As in RabbitMQ, a user who is put without a password loses the one that it has. Only a new one takes `permissions`.
 */
export async function putUser(request: Request, name: string): Promise<Answer> {
  const { vhosts, viewer, body } = request
  refuseIfProtected(request, name)
  const given = readBody(USER, body)
  const user = { ...given, name, password_hash: given.password_hash ?? '' }
  const byVhost = vhosts.stored.users.has(name) ? {} : (readBody(FIRST_PERMISSIONS.partial(), body).permissions ?? {})
  const permissions = Object.entries(byVhost).map(([vhost, patterns]) => ({ ...patterns, vhost, user: name }))
  if (permissions.length === 0) return putEntry(request, 'users', user)
  if (permissions.some(({ vhost }) => !vhosts.byName.has(vhost))) throw badRequest('vhost_or_user_not_found')
  await vhosts.stored.import({ users: [user], permissions }, undefined, viewer.login.user)
  return afterPut(true)
}

/** `rabbitmqctl` changes either the password or the tags. */
export async function patchUser({ vhosts, viewer, body }: Request, name: string): Promise<Answer> {
  refuseIfProtected({ viewer }, name)
  const fields = { ...readBody(USER.partial(), body), name }
  if (!(await vhosts.stored.update('users', fields, viewer.login.user))) throw notFound()
  return NO_CONTENT
}

export async function deleteUsers({ vhosts, viewer, body }: Request): Promise<Answer> {
  for (const name of readBody(NAMES, body).users)
    if (vhosts.stored.users.has(name) && viewer.mayChangeUser(name))
      await vhosts.stored.delete('users', { name }, viewer.login.user)
  return NO_CONTENT
}

type Kind = 'permissions' | 'topic_permissions'

/** @param owners a user, a virtual host, both or none */
export function listPermissions(
  request: Request,
  kind: Kind,
  owners: { user?: string; vhost?: string },
): Promise<Body> {
  const { stored } = request.vhosts
  if (owners.user !== undefined && !stored.users.has(owners.user)) throw notFound()
  if (owners.vhost !== undefined) request.viewer.vhost(owners.vhost)
  return listEntries(request, kind, (entry) => Object.entries(owners).every(([field, name]) => entry[field] === name))
}

export const showPermissions = (request: Request, vhost: string, user: string): Body =>
  showEntry(request, 'permissions', { vhost, user })

export const deletePermissions = (request: Request, vhost: string, user: string): Promise<Answer> =>
  deleteEntry(request, 'permissions', { vhost, user })

export async function putPermissions(request: Request, kind: Kind, vhost: string, user: string): Promise<Answer> {
  const { byName, stored } = request.vhosts
  if (!byName.has(vhost) || !stored.users.has(user)) throw badRequest('vhost_or_user_not_found')
  const patterns = readBody(kind === 'permissions' ? PERMISSIONS : TOPIC_PERMISSIONS, request.body)
  // For RabbitMQ, only the first topic permissions of a user in a virtual host are new.
  const isFirst = kind === 'permissions' || topicsOf(request, vhost, user).length === 0
  return afterPut((await stored.put(kind, { ...patterns, vhost, user }, request.viewer.login.user)) && isFirst)
}

const topicsOf = ({ vhosts }: Request, vhost: string, user: string) =>
  vhosts.stored.list('topic_permissions').filter((entry) => entry.vhost === vhost && entry.user === user)

export function showTopicPermissions(request: Request, vhost: string, user: string): Promise<Body> {
  if (topicsOf(request, vhost, user).length === 0) throw notFound()
  return listPermissions(request, 'topic_permissions', { vhost, user })
}

/** Without an exchange, it deletes those for all exchanges. */
export async function deleteTopicPermissions(
  request: Request,
  vhost: string,
  user: string,
  exchange?: string,
): Promise<Answer> {
  const entries = topicsOf(request, vhost, user)
  if (entries.length === 0) throw notFound()
  for (const entry of entries)
    if (exchange === undefined || entry.exchange === exchange)
      await request.vhosts.stored.delete('topic_permissions', entry, request.viewer.login.user)
  return NO_CONTENT
}

/** As in RabbitMQ, the user who adds a virtual host gets all permissions in it, unless the file gives it others. */
export function withCreatorsPermissions({ vhosts, viewer }: Request, file: Data): Data {
  const [user, given] = [viewer.login.defined?.name, isEmpty(file.permissions) ? [] : file.permissions]
  if (user === undefined || !Array.isArray(file.vhosts) || !Array.isArray(given)) return file
  const named = new Set(given.flatMap((entry) => (isMap(entry) && entry.user === user ? [entry.vhost] : [])))
  const isNew = (name: unknown): name is string => typeof name === 'string' && !vhosts.stored.find('vhosts', { name })
  const added = file.vhosts.map((entry) => entry?.name).filter((name) => isNew(name) && !named.has(name))
  return { ...file, permissions: [...given, ...added.map((name) => fullPermissions(user, name).entry)] }
}

export async function putVhost(request: Request, name: string): Promise<Answer> {
  const { description, tags, default_queue_type: type, defaultqueuetype } = readBody(VHOST, request.body)
  const entry = { name, description, tags, default_queue_type: type ?? defaultqueuetype }
  if (request.vhosts.stored.find('vhosts', { name }) !== undefined) return putEntry(request, 'vhosts', entry)
  // With two writes, a repetition after a crash would find the virtual host, and give no permissions.
  await request.vhosts.stored.import(
    withCreatorsPermissions(request, { vhosts: [entry] }),
    undefined,
    request.viewer.login.user,
  )
  return afterPut(true)
}

export const deleteVhost = (request: Request, name: string): Promise<Answer> => deleteEntry(request, 'vhosts', { name })
