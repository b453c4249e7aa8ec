/** The subcommands that need no node in RabbitMQ. Start scripts and Dockerfiles run them before one exists. */
import { HASH_BYTES, hashOf } from '../../amqp/listener/access/users.ts'
import { fullVersionOf } from '../../amqp/listener/queues/versions.ts'
import { quote } from '../../protocol/errors.ts'
import { EXIT, type Flags, misuse, type Usage } from './call.ts'
import { isForPrograms } from './choose.ts'
import { readPassword } from './password.ts'

type Local = Usage & { run(operands: string[], flags: Flags): string[] | Promise<string[]> }

export const WITHOUT_NODE: ReadonlyMap<string, Local> = new Map<string, Local>([
  ['hash_password', { operands: [0, 1], run: hashPassword }],
  ['version', { run: showVersion }],
  // The nodes find out by themselves which of them have the newest data.
  ['force_boot', { run: () => [] }],
])

async function hashPassword([given]: string[], flags: Flags): Promise<string[]> {
  const named = flags['hashing-algorithm'] ?? 'sha256'
  const algorithm = named.toLowerCase().replace(/^sha-/, 'sha').replace('-', '_')
  if (!Object.hasOwn(HASH_BYTES, algorithm))
    throw misuse(`Compasso has no algorithm ${quote(named)}, only ${Object.keys(HASH_BYTES).join(', ')}`)
  const password = given ?? (await readPassword(EXIT.usage))
  if (password === '') throw misuse('the password is empty')
  const hash = hashOf(password, algorithm).bytes.toString('base64')
  if (flags.formatter === 'json') return [JSON.stringify(hash)]
  // RabbitMQ 4.2 has the password in place of the dots, so a script that counts words finds the hash.
  return isForPrograms(flags) ? [hash] : ['Will hash password ...', hash]
}

function showVersion(_: string[], { formatter }: Flags): string[] {
  const version = fullVersionOf(process.env.AMQP_RABBITMQ_VERSION || undefined)
  return [formatter === 'json' ? JSON.stringify({ version }) : version]
}
