/** Shows and changes the entries that the cluster stores (definitions/stored). The callers check who may ask. */
import type { Data } from '../../../protocol/envelope.ts'
import type { StoredSection } from '../definitions/stored/items.ts'
import { paced } from '../inspection/pace.ts'
import { notFound } from './errors.ts'
import { type Body, type Fields, showList, showOne } from './query.ts'
import { type Answer, afterPut, NO_CONTENT, type Request } from './request.ts'

const own = (...names: string[]): Fields<Data> =>
  Object.fromEntries(names.map((name) => [name, (entry: Data) => entry[name]]))

const OF_POLICIES = ['pattern', 'apply-to', 'definition', 'priority']

type Shown = Exclude<StoredSection, 'vhosts'>

const FIELDS: Record<Shown, Fields<Data>> = {
  users: own('name', 'password_hash', 'hashing_algorithm', 'tags', 'limits'),
  permissions: own('user', 'vhost', 'configure', 'write', 'read'),
  topic_permissions: own('user', 'vhost', 'exchange', 'write', 'read'),
  policies: own('vhost', 'name', ...OF_POLICIES),
  // The only parameters are the operators' policies.
  parameters: {
    ...own('vhost', 'name'),
    ...Object.fromEntries(OF_POLICIES.map((name) => [name, ({ value }: Data) => (value as Data)[name]])),
  },
}

export const listEntries = (
  { vhosts, query, hold }: Request,
  section: Shown,
  isShown: (entry: Data) => boolean = () => true,
  fields?: readonly string[],
): Promise<Body> =>
  paced(() => {
    const entries = vhosts.stored.list(section).filter(isShown)
    hold(entries.length)
    return showList(entries, fields ? own(...fields) : FIELDS[section], query)
  })

export function showEntry({ vhosts, query }: Request, section: Shown, id: Data): Body {
  const entry = vhosts.stored.find(section, id)
  if (entry === undefined) throw notFound()
  return showOne(entry, FIELDS[section], query)
}

export const putEntry = async ({ vhosts, viewer }: Request, section: StoredSection, entry: Data): Promise<Answer> =>
  afterPut(await vhosts.stored.put(section, entry, viewer.login.user))

export async function deleteEntry({ vhosts, viewer }: Request, section: StoredSection, id: Data): Promise<Answer> {
  if (!(await vhosts.stored.delete(section, id, viewer.login.user))) throw notFound()
  return NO_CONTENT
}
