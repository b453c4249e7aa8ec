/** Permissions, and those for topics. */
import type { Data } from '../../../protocol/envelope.ts'
import { EXIT } from '../call.ts'
import { demand, fields, listing, noUser, noVhost, pathOf, readInVhost, type Verb, type VerbCall } from './verb.ts'

const ofUser = (kind: string) => (call: VerbCall) =>
  demand<Data[]>(call.api('GET', pathOf('users', call.operands[0]!, kind)), noUser(call.operands[0]!, EXIT.unavailable))

const forUser = ({ operands: [user], vhost }: VerbCall): string => `for user "${user}" in vhost "${vhost}" ...`

export const PERMISSION_VERBS: Readonly<Record<string, Verb>> = {
  set_permissions: { operands: [4, 4], banner: (call) => `Setting permissions ${forUser(call)}`, run: setPermissions },
  set_permissions_globally: {
    operands: [4, 4],
    banner: ({ operands: [user] }) => `Setting permissions for user "${user}" in all virtual hosts ...`,
    async run(call) {
      for (const { name } of await readInVhost(call, 'vhosts')) await setPermissions({ ...call, vhost: String(name) })
    },
  },
  clear_permissions: {
    operands: [1, 1],
    banner: (call) => `Clearing permissions ${forUser(call)}`,
    run: (call) => write(call, 'DELETE', 'permissions'),
  },
  list_permissions: listing({
    banner: ({ vhost }) => `Listing permissions for vhost "${vhost}" ...`,
    columns: fields('user', 'configure', 'write', 'read'),
    read: (call) => readInVhost(call, pathOf('vhosts', call.vhost, 'permissions')),
  }),
  list_user_permissions: listing({
    operands: [1, 1],
    banner: ({ operands: [user] }) => `Listing permissions for user "${user}" ...`,
    columns: fields('vhost', 'configure', 'write', 'read'),
    read: ofUser('permissions'),
  }),
  set_topic_permissions: {
    operands: [4, 4],
    banner: (call) => `Setting topic permissions on "${call.operands[1]}" ${forUser(call)}`,
    run(call) {
      const [, exchange, writes, reads] = call.operands
      return write(call, 'PUT', 'topic-permissions', { exchange, write: writes, read: reads })
    },
  },
  clear_topic_permissions: {
    operands: [1, 2],
    banner: (call) =>
      `Clearing topic permissions ${call.operands.length > 1 ? `on "${call.operands[1]}" ` : ''}${forUser(call)}`,
    run: (call) => write(call, 'DELETE', 'topic-permissions', undefined, call.operands.slice(1)),
  },
  list_topic_permissions: listing({
    banner: ({ vhost }) => `Listing topic permissions for vhost "${vhost}" ...`,
    columns: fields('user', 'exchange', 'write', 'read'),
    read: (call) => readInVhost(call, pathOf('vhosts', call.vhost, 'topic-permissions')),
  }),
  list_user_topic_permissions: listing({
    operands: [1, 1],
    banner: ({ operands: [user] }) => `Listing topic permissions for user "${user}" ...`,
    columns: fields('vhost', 'exchange', 'write', 'read'),
    read: ofUser('topic-permissions'),
  }),
}

function setPermissions(call: VerbCall): Promise<undefined> {
  const [, configure, writes, reads] = call.operands
  return write(call, 'PUT', 'permissions', { configure, write: writes, read: reads })
}

/** Clearing permissions that a user does not have succeeds. */
async function write(
  call: VerbCall,
  method: string,
  kind: string,
  body?: Data,
  more: string[] = [],
): Promise<undefined> {
  const { api, vhost } = call
  const user = call.operands[0]!
  await demand(api('GET', pathOf('users', user)), noUser(user))
  await demand(api('GET', pathOf('vhosts', vhost)), noVhost(vhost))
  await api(method, pathOf(kind, vhost, user, ...more), body)
}
