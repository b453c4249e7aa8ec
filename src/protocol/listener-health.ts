/** What an AMQP listener adds to its answer to `GET /healthz`. This file has only types. */
export type ListenerHealth = {
  /** Its `SERVER_NAME`, and the `host:port` at which other listeners reach it. */
  listener: string
  address: string
  /** Missing while it takes no new clients; `why` then has the reason. */
  standing?: 'active' | 'standby'
  why?: string | undefined
  /** Only while it is active. */
  term?: number | undefined
  /** A digest of its users and definitions; missing if it has none. */
  definitions?: string | undefined
  /** With TLS: when the certificate in its files expires, ms since 1970, or why it cannot use those files. */
  certificate?: CertificateState | undefined
}

export type CertificateState = { until: number } | { problem: string }
