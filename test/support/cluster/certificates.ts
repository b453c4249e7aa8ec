/** Makes certificates with openssl. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The paths of a certificate and of its key. */
export type Pair = { cert: string; key: string }

export type CertificateOptions = {
  /** By default the certificate signs itself. */
  issuer?: Pair
  subject?: string
  /** In openssl's notation. */
  extensions?: readonly string[]
  /** -1 gives a certificate that has expired. */
  days?: number
}

export const AUTHORITY = ['basicConstraints=critical,CA:true', 'keyUsage=keyCertSign']
/** etcd's JSON gateway is a client of its own node, with the node's certificate. */
export const SERVER = ['subjectAltName=IP:127.0.0.1', 'extendedKeyUsage=serverAuth,clientAuth']
export const CLIENT = ['extendedKeyUsage=clientAuth']

export const openssl = (args: readonly string[], input?: Buffer): Buffer =>
  execFileSync('openssl', args, { input, stdio: 'pipe' })

export function makeCertificate(folder: string, name: string, options: CertificateOptions = {}): Pair {
  const { issuer, subject = `/O=${name}`, extensions = AUTHORITY, days = 2 } = options
  const [cert, key, config] = [join(folder, `${name}.pem`), join(folder, `${name}.key`), join(folder, `${name}.ext`)]
  writeFileSync(config, extensions.join('\n'))
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', key]
  const request = openssl(['req', '-new', ...newKey, '-subj', subject])
  const signer = issuer === undefined ? ['-signkey', key] : ['-CA', issuer.cert, '-CAkey', issuer.key]
  openssl(['x509', '-req', ...signer, '-days', String(days), '-extfile', config, '-out', cert], request)
  return { cert, key }
}

export type Certificates = { ca: Pair; server: Pair; client: Pair }

/** A private CA, a certificate for servers on 127.0.0.1, and one for clients that has no common name. */
export function makeCertificates(folder: string): Certificates {
  const ca = makeCertificate(folder, 'ca')
  return {
    ca,
    server: makeCertificate(folder, 'server', { issuer: ca, subject: '/CN=server', extensions: SERVER }),
    client: makeCertificate(folder, 'client', { issuer: ca, extensions: CLIENT }),
  }
}

export const variablesFor = (prefix: 'LOG' | 'AMQP', { ca, client }: Certificates): Record<string, string> => ({
  [`${prefix}_CA_FILE`]: ca.cert,
  [`${prefix}_CERT_FILE`]: client.cert,
  [`${prefix}_KEY_FILE`]: client.key,
})
