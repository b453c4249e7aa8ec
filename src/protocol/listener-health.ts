import { quote } from './errors.ts'

/** What an AMQP listener adds to its answer to `GET /healthz`. */
export type ListenerHealth = UserRisks & {
  /** Its `SERVER_NAME`, and the `host:port` at which other listeners reach it. */
  listener: string
  address: string
  /** Missing while it takes no new clients; `why` then has the reason. */
  standing?: 'active' | 'standby'
  why?: string | undefined
  /** Only while it is active. */
  term?: number | undefined
  /** The version of RabbitMQ that it follows, which may be stored in the cluster. Only while it is active. */
  follows?: string | undefined
  /** Whether it blocks publishers for lack of memory. */
  lowOnMemory?: true | undefined
  /** A digest of its users and definitions; missing if it has none. */
  definitions?: string | undefined
  /** With TLS: when the certificate in its files expires, ms since 1970, or why it cannot use those files. */
  certificate?: CertificateState | undefined
}

/** Only the active listener knows of stored users, so others go by their settings. */
export type UserRisks = {
  /** Whether it has defined users, although other machines reach its queues without a password. */
  unprotected?: true | undefined
  /** Which settings it lacks, so that the stored users stand in for them. */
  missingSettings?: string | undefined
  /** Some users whose hashes were sealed with another cluster key. */
  lockedOut?: string[] | undefined
  /** Some defined users with the password guest, if other machines reach the listener. */
  guestPasswords?: string[] | undefined
}

export type CertificateState = { until: number } | { problem: string }

const CHANGE_PASSWORD = 'rabbitmqctl change_password NAME PASSWORD'

/** The log and `doctor` say these. */
export function describeStoredUsers({ missingSettings, lockedOut }: UserRisks): { found: string; next: string }[] {
  const kept = {
    found: `${missingSettings}, so the stored users and passwords stay in force`,
    next: `restore the variables or the file, as in .env; to do without them, run ${CHANGE_PASSWORD} for each user`,
  }
  const locked = {
    found: `these users cannot log in, because their passwords were stored under another secret: ${lockedOut?.map((name) => quote(name)).join(', ')}`,
    next: `run ${CHANGE_PASSWORD} for each`,
  }
  return [...(missingSettings === undefined ? [] : [kept]), ...(lockedOut === undefined ? [] : [locked])]
}

export const UNPROTECTED = {
  found:
    'the passwords of AMQP users protect only the AMQP ports: whoever reaches the broker or the console can read and delete their queues',
  next: 'remove ACCESS=open, or set ACCESS=passwords',
}
export const LACKS_TLS = {
  found: 'there is no AMQP listener, because with ACCESS=keys it needs TLS',
  next: 'set LISTENER_CERT_FILE, or AMQP_WITHOUT_TLS=1 for defined users, or AMQP_PORT=off',
}

/** A node without a listener adds this to its `/healthz`, unless it has AMQP_PORT=off. */
export type NoListener = { noListener?: { hasUsers: boolean } }
