/** Users and their passwords. */
import { hasPassword } from '../../../amqp/listener/access/users.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { CommandError, EXIT } from '../call.ts'
import { isForPrograms } from '../choose.ts'
import { readPassword } from '../password.ts'
import { demand, listing, noUser, pathOf, type Verb, type VerbCall } from './verb.ts'

const ADDED =
  "Done. Don't forget to grant the user permissions to some virtual hosts! See 'rabbitmqctl help set_permissions' to learn more."

export const USER_VERBS: Readonly<Record<string, Verb>> = {
  add_user: { operands: [1, 2], banner: ({ operands: [user] }) => `Adding user "${user}" ...`, run: addUser },
  delete_user: {
    operands: [1, 1],
    banner: ({ operands: [user] }) => `Deleting user "${user}" ...`,
    // As in RabbitMQ 4.2, a missing user is no error, so `delete_user guest` also passes at the next start.
    run: async ({ api, operands: [user = ''] }) => void (await api('DELETE', pathOf('users', user))),
  },
  change_password: {
    operands: [1, 2],
    banner: ({ operands: [user] }) => `Changing password for user "${user}" ...`,
    run: async (call) => change(call, { password: await passwordOf(call, EXIT.failed) }),
  },
  clear_password: {
    operands: [1, 1],
    banner: ({ operands: [user] }) => `Clearing password for user "${user}" ...`,
    run: (call) => change(call, { password_hash: '' }),
  },
  set_user_tags: {
    operands: [1, Infinity],
    banner: ({ operands: [user, ...tags] }) => `Setting tags for user "${user}" to [${tags.join(', ')}] ...`,
    run: (call) => change(call, { tags: call.operands.slice(1).filter(Boolean) }),
  },
  authenticate_user: {
    operands: [1, 2],
    banner: ({ operands: [user] }) => `Authenticating user "${user}" ...`,
    run: authenticate,
  },
  list_users: listing({
    banner: () => 'Listing users ...',
    columns: { user: 'name', tags: 'tags' },
    read: async ({ api }) => (await api('GET', 'users'))!.found as Data[],
  }),
}

const passwordOf = async ({ operands: [, given] }: VerbCall, exitCode: number): Promise<string> =>
  given ?? readPassword(exitCode)

async function addUser(call: VerbCall): Promise<string[]> {
  const { api, flags, operands } = call
  const [path, password] = [pathOf('users', operands[0]!), await passwordOf(call, EXIT.badData)]
  if ((await api('GET', path)) !== null) throw new CommandError(EXIT.failed, `User "${operands[0]}" already exists`)
  const field = flags['pre-hashed-password'] || password === '' ? 'password_hash' : 'password'
  await demand(api('PUT', path, { [field]: password, tags: [] }), noUser(operands[0]!))
  return isForPrograms(flags) ? [] : [ADDED]
}

async function change({ api, operands: [user = ''] }: VerbCall, changes: Data): Promise<undefined> {
  await demand(api('PATCH', pathOf('users', user), changes), noUser(user))
}

async function authenticate(call: VerbCall): Promise<string[]> {
  const [user, password] = [call.operands[0]!, await passwordOf(call, EXIT.failed)]
  const known = (await call.api('GET', pathOf('users', user)))?.found as Data | undefined
  if (known !== undefined && matches(known, password)) return ['Success']
  throw new CommandError(EXIT.badData, `failed to authenticate user "${user}": invalid credentials`)
}

function matches({ password_hash: hash, hashing_algorithm: algorithm }: Data, password: string): boolean {
  // Only the built-in `guest` lacks this field.
  if (hash == null) return password === 'guest'
  const known = { algorithm: String(algorithm).split('_').at(-1)!, bytes: Buffer.from(String(hash), 'base64') }
  return hasPassword({ hash: hash ? known : null }, password)
}
