/** Reads the PEM files for a TLS connection. No message quotes a file, which may hold a key. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import type { CertificateState } from '../../protocol/listener-health.ts'
import { StartError } from '../base/start-error.ts'
import type { TlsFiles } from '../config/tls.ts'
import { readText, TextError } from '../text/decode.ts'

/** The message begins with the variable that names the file. */
export class TlsFileError extends StartError {}

export type TlsOptions = { secureContext: SecureContext; rejectUnauthorized?: true }

type Block = { label: string; body: string }
type PemFile = { blocks: Block[]; refuse(cause: string): never }

const UNREADABLE: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  ENOTDIR: 'does not exist',
  EACCES: 'cannot be read by this user',
  EISDIR: 'is a directory, not a file',
}

/** Call this for each connection, so that renewed files take effect. @throws {TlsFileError} */
export function readTlsFiles({ prefix, ca, cert, key }: TlsFiles): TlsOptions {
  const options: SecureContextOptions = {}
  if (ca !== null) options.ca = certificatesIn(readPem(`${prefix}_CA_FILE`, ca)).map(String)
  if (cert !== null) {
    const certFile = readPem(`${prefix}_CERT_FILE`, cert)
    const chain = certificatesIn(certFile)
    if (key === null && !certFile.blocks.some(isKey)) certFile.refuse(`has no private key; set ${prefix}_KEY_FILE`)
    const keyFile: PemFile = key === null ? certFile : readPem(`${prefix}_KEY_FILE`, key)
    const privateKey = keyIn(keyFile)
    const own =
      chain.find((one) => one.checkPrivateKey(privateKey)) ??
      keyFile.refuse(`has a key that does not match the certificate in ${prefix}_CERT_FILE`)
    // A server that refuses a certificate does not say why.
    if (Date.parse(own.validTo) < Date.now()) certFile.refuse(`has a certificate that expired on ${own.validTo}`)
    if (Date.parse(own.validFrom) > Date.now())
      certFile.refuse(`has a certificate that is not valid before ${own.validFrom}; check this machine's clock`)
    options.cert = [own, ...chain.filter((one) => one !== own)].join('')
    options.key = privateKey.export({ type: 'pkcs8', format: 'pem' })
  }
  try {
    const secureContext = createSecureContext(options)
    // Only an AMQP gateway without a CA of its own lets NODE_TLS_REJECT_UNAUTHORIZED switch the verification off,
    // because installations may rely on that.
    return prefix === 'AMQP' && ca === null ? { secureContext } : { secureContext, rejectUnauthorized: true }
  } catch (error) {
    const { reason, message } = error as Error & { reason?: string }
    throw new TlsFileError(`${prefix}_CERT_FILE: ${cert} is refused by OpenSSL: ${reason ?? message}`)
  }
}

/** @param files they must include a certificate */
export function inspectCertificate(files: TlsFiles): CertificateState {
  try {
    const now = Date.now()
    readTlsFiles(files)
    const chain = certificatesIn(readPem(`${files.prefix}_CERT_FILE`, files.cert!))
    // A chain may still carry a CA that has expired, and that clients no longer need.
    return { until: Math.min(...chain.map(({ validTo }) => Date.parse(validTo)).filter((end) => end >= now)) }
  } catch (error) {
    if (error instanceof TlsFileError) return { problem: error.message }
    throw error
  }
}

/** Text outside the blocks does not count, and may have any encoding. */
function readPem(variable: string, path: string): PemFile {
  const refuse = (cause: string): never => {
    throw new TlsFileError(`${variable}: ${path} ${cause}`)
  }
  let text: string
  try {
    text = readText(path, { isLenient: true })
  } catch (error) {
    if (error instanceof TextError) throw new TlsFileError(`${variable}: ${error.message}`)
    const { code = '' } = error as NodeJS.ErrnoException
    return refuse(UNREADABLE[code] ?? `cannot be read (${code})`)
  }
  if (text.trim() === '') refuse('is empty')
  const blocks = text
    .split('-----BEGIN ')
    .slice(1)
    .map((rest): Block => {
      const [, label, body = ''] = /^([A-Z\d ]+)-----(.*?)-----END \1-----/s.exec(rest) ?? []
      return label === undefined ? refuse('is cut off or damaged: a BEGIN line has no END line') : { label, body }
    })
  if (blocks.length === 0) refuse('is not PEM: it has no line "-----BEGIN …"; convert DER or PKCS #12 with openssl')
  return { blocks, refuse }
}

/** Undoes what editors and mail programs do to the lines of a block. */
const pemOf = ({ label, body }: Block): string =>
  `-----BEGIN ${label}-----\n${body.replace(/\s/g, '').replace(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`

const isKey = ({ label }: Block): boolean => label.endsWith('PRIVATE KEY')

const lacks = ({ blocks, refuse }: PemFile, what: string): never =>
  refuse(`has no ${what}, only a block "${blocks[0]!.label}"`)

function certificatesIn(file: PemFile): X509Certificate[] {
  const blocks = file.blocks.filter(({ label }) => label.endsWith('CERTIFICATE'))
  if (blocks.length === 0) lacks(file, 'certificate')
  return blocks.map((block, index) => {
    try {
      return new X509Certificate(pemOf(block))
    } catch {
      return file.refuse(`is damaged: its certificate number ${index + 1} cannot be read`)
    }
  })
}

function keyIn(file: PemFile): KeyObject {
  const block = file.blocks.find(isKey) ?? lacks(file, 'private key')
  if (block.label.startsWith('ENCRYPTED') || /Proc-Type:.*ENCRYPTED/.test(block.body))
    file.refuse('has an encrypted key; remove the passphrase with: openssl pkey -in FILE -out NEW_FILE')
  try {
    return createPrivateKey(pemOf(block))
  } catch {
    return file.refuse(`has a block "${block.label}" that is damaged, or is not a key for TLS`)
  }
}
