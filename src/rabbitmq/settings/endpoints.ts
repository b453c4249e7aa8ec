/** Asks Kubernetes for the pods of a service, with the settings and the rights with which RabbitMQ up to 4.0 does. */
import { readFileSync } from 'node:fs'
import { get as getPlain, type IncomingMessage } from 'node:http'
import { get as getSecure } from 'node:https'
import { text } from 'node:stream/consumers'
import type { Environment } from '../../platform/config/config.ts'
import type { Settings } from './read.ts'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const LIMIT_MS = 3000

type Endpoints = { subsets?: Partial<Record<'addresses' | 'notReadyAddresses', { ip: string }[]>>[] }

/**
 * Pods that are not ready count, and those that are stopping do not.
 * @returns null if this pod may not ask, or there is no such service.
 * @throws if Kubernetes gives no answer
 */
export async function readEndpoints(settings: Settings, env: Environment): Promise<string[] | null> {
  const setting = (name: string, byDefault: string): string =>
    env[`K8S_${name.toUpperCase()}`] || settings.get(`cluster_formation.k8s.${name}`)?.value || byDefault
  const read = (name: string, file: string): string => readFileSync(setting(name, `${ACCOUNT}/${file}`), 'utf8').trim()
  const isPlain = setting('scheme', 'https') === 'http'
  let options: object
  try {
    const names = [read('namespace_path', 'namespace'), setting('service_name', 'rabbitmq')].map(encodeURIComponent)
    options = {
      host: setting('host', 'kubernetes.default.svc.cluster.local'),
      port: Number(setting('port', '443')),
      path: `/api/v1/namespaces/${names.join('/endpoints/')}`,
      headers: { authorization: `Bearer ${read('token_path', 'token')}` },
      ...(!isPlain && { ca: read('cert_path', 'ca.crt') }),
    }
  } catch {
    return null
  }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const get = isPlain ? getPlain : getSecure
    get({ ...options, agent: false, signal: AbortSignal.timeout(LIMIT_MS) }, resolve).on('error', reject)
  })
  const body = await text(response)
  if (response.statusCode === 403 || response.statusCode === 404) return null
  if (response.statusCode !== 200) throw new Error(`Kubernetes answers with the status ${response.statusCode}`)
  const { subsets = [] }: Endpoints = JSON.parse(body)
  return subsets.flatMap(({ addresses = [], notReadyAddresses = [] }) =>
    [...addresses, ...notReadyAddresses].map(({ ip }) => ip),
  )
}
