/** The variables that name the files for a TLS connection. Only the process that connects reads the files. */

/** Absolute paths. */
export type TlsFiles = {
  /** The variables are PREFIX_CERT_FILE and PREFIX_KEY_FILE, and for a client PREFIX_URL and PREFIX_CA_FILE. */
  prefix: 'LOG' | 'AMQP' | 'LISTENER'
  /** Null to trust the authorities that Node trusts. */
  ca: string | null
  /** This side's certificate; null if there is none. */
  cert: string | null
  /** Null if the key is in the certificate's file. */
  key: string | null
}

export const withoutFiles = (prefix: TlsFiles['prefix']): TlsFiles => ({ prefix, ca: null, cert: null, key: null })
