/** Says in plain words why a connection to etcd or RabbitMQ has failed, if TLS or its absence may be the cause. */
import type { PeerCertificate } from 'node:tls'
import type { TlsFiles } from '../config/tls.ts'

const UNKNOWN_ISSUER = /^(UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)|(DEPTH_ZERO_)?SELF_SIGNED|CERT_SIGNATURE_FAILURE)/
const NOT_TLS = /wrong version number|packet length too long|unknown protocol/
const ALERT = /(?:ssl|tls)\S* alert ([a-z ]+)/
const CLOSED = /ECONNRESET|EPIPE|socket hang up|Socket closed abruptly/

/**
 * @param error of the first exchange on a connection
 * @param scheme of the URL, without the `s` for TLS
 * @param tls undefined for a plain connection
 * @returns the same error if it has nothing to do with TLS
 */
export function explainOpening(error: Error, scheme: string, tls: TlsFiles | undefined): Error {
  const cause = causeOf(error, scheme, tls)
  return cause === null ? error : new Error(cause)
}

function causeOf(error: Error, scheme: string, tls: TlsFiles | undefined): string | null {
  const { code = '', message, host, cert } = error as NodeJS.ErrnoException & { host?: string; cert?: PeerCertificate }
  if (tls === undefined)
    return CLOSED.test(message) ? `it has closed the connection at once; if it expects TLS, use ${scheme}s://` : null

  const { prefix } = tls
  if (UNKNOWN_ISSUER.test(code))
    return tls.ca === null
      ? `its certificate is from an unknown CA; set ${prefix}_CA_FILE to that CA's certificate`
      : `its certificate is from an unknown CA; ${prefix}_CA_FILE needs the root CA, and any intermediate CA that it does not send`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `its certificate is not for the host ${host}, but for ${cert?.subjectaltname ?? 'no alternative name at all'}`
  if (code === 'CERT_HAS_EXPIRED') return "its certificate, or that of its CA, has expired by this machine's clock"
  if (code === 'CERT_NOT_YET_VALID')
    return "its certificate, or that of its CA, is not valid yet by this machine's clock"
  if (code === 'INVALID_PURPOSE')
    return 'its certificate is not for servers: it lacks the extended key usage serverAuth'
  if (NOT_TLS.test(message)) return `it does not speak TLS on this port; choose another port, or use ${scheme}://`
  if (message.includes('before secure TLS connection'))
    return `it has closed the connection in the TLS handshake; if it does not speak TLS on this port, use ${scheme}://`

  const alert = ALERT.exec(message)?.[1]
  const refusal =
    tls.cert === null
      ? `demands a client certificate; set ${prefix}_CERT_FILE and ${prefix}_KEY_FILE`
      : `refuses the client certificate in ${prefix}_CERT_FILE, which needs a CA that it trusts, and the usage clientAuth`
  if (alert !== undefined && /certificate|unknown ca/.test(alert)) return `it ${refusal}`
  // With TLS 1.3, the server judges the client's certificate after the handshake, and its alert may get lost.
  if (alert !== undefined || CLOSED.test(message))
    return `it has closed the connection at once${alert === undefined ? '' : ` (${alert})`}; perhaps it ${refusal}`
  return null
}
