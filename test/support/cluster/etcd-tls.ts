/** Starts a private etcd cluster that speaks TLS and demands client certificates. */
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type Certificates, makeCertificates, variablesFor } from './certificates.ts'
import { type Etcd, startEtcdWith } from './etcd.ts'

export type TlsEtcd = Etcd & {
  /** LOG_URL and the variables for the certificates. */
  env: Record<string, string>
  certificates: Certificates
  /** A folder for more certificates. It is removed with the cluster. */
  folder: string
  /** Calls the JSON gateway of the first node. @throws if that fails */
  ask<Answer>(path: string, body?: object, token?: string): Promise<Answer>
}

/** @param more further variables for etcd */
export async function startTlsEtcd(count = 1, more: Record<string, string> = {}): Promise<TlsEtcd> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-certificates-'))
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  const certificates = makeCertificates(folder)
  const { ca, server, client } = certificates
  const tls = { ca: readFileSync(ca.cert), cert: readFileSync(client.cert), key: readFileSync(client.key) }
  const askAt = async <Answer>(address: string, path: string, body: object, token?: string): Promise<Answer> => {
    const headers = token === undefined ? {} : { authorization: token }
    const options = { ...tls, method: 'POST', headers, agent: false, signal: AbortSignal.timeout(20_000) }
    const sent = request(`https://${address}/v3/${path}`, options).on('error', () => {})
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
    const answer = await text(response)
    if (response.statusCode !== 200) throw new Error(`${path}: ${answer}`)
    return JSON.parse(answer) as Answer
  }
  const etcd = await startEtcdWith(count, {
    scheme: 'https',
    env: {
      ETCD_CERT_FILE: server.cert,
      ETCD_KEY_FILE: server.key,
      ETCD_TRUSTED_CA_FILE: ca.cert,
      ETCD_CLIENT_CERT_AUTH: 'true',
      ...more,
    },
    ask: (address, path, body) => askAt(address, path, body).catch(() => null),
  }).catch((error) => {
    remove()
    throw error
  })
  return {
    ...etcd,
    env: { LOG_URL: etcd.url, ...variablesFor('LOG', certificates) },
    certificates,
    folder,
    ask: (path, body = {}, token) => askAt(`127.0.0.1:${etcd.nodes[0]!.port}`, path, body, token),
    stop: () => etcd.stop().finally(remove),
  }
}
