/**
 * RabbitMQ does not start with a key that it does not know. A later release or a foreign plug-in may know it, though,
 * so only a key that may have been meant to restrict access, or to form a cluster, stops the start here.
 */
import { StartError } from '../../platform/base/start-error.ts'
import { closest } from '../../protocol/closest.ts'
import type { Line } from './cuttlefish.ts'
import { KEYS } from './keys.ts'

/** Each such key has two of these, or more, so one slip leaves one. */
const DECISIVE_WORD =
  /default|user|pass|perm|auth|basic|login|backend|mechanism|loopback|listen|tcp|ssl|tls|cert|\.(ip|port)$|load|defin|local|prometheus|formation|discovery|nodes/i

/** A row with `*` would match a slip in these. */
const BESIDE_WILDCARD = /^(ssl_options|management\.(ssl|listener\.ssl_opts))\./
const GUARDS = KEYS.filter(({ sort }) => sort === 'refused').flatMap(({ names }) =>
  names.filter((name) => BESIDE_WILDCARD.test(name)),
)

/** @throws {StartError} */
export function refuseMisspelt({ key, where }: Omit<Line, 'file'>): void {
  const row = KEYS.find((one) => one.matches(key))
  const isSlip = row?.sort === 'harmless' && BESIDE_WILDCARD.test(key) && isSlipOfGuard(key)
  if (isSlip || (row === undefined && DECISIVE_WORD.test(key)))
    throw new StartError(
      `${where}: RabbitMQ has no key ${key}, and ignoring it may open access; correct or remove it (see CHANGELOG.md#rabbitmqs-files)`,
    )
}

const lastPartOf = (key: string): string => key.slice(key.lastIndexOf('.') + 1)

function isSlipOfGuard(key: string): boolean {
  const prefix = BESIDE_WILDCARD.exec(key)![0]
  const endings = GUARDS.filter((name) => name.startsWith(prefix)).map(lastPartOf)
  return closest(key.slice(prefix.length), endings) !== undefined
}
