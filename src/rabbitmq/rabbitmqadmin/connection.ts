/** How `rabbitmqadmin` reaches the management API: by its options, its variables, and then its configuration file. */
import { existsSync, readFileSync } from 'node:fs'
import * as http from 'node:http'
import * as https from 'node:https'
import { join } from 'node:path'
import { readSection } from './config-file.ts'
import { AdminError, misuse, type Values } from './words.ts'

/** Each name follows `RABBITMQADMIN_`. */
const VARIABLES = {
  hostname: 'TARGET_HOST',
  port: 'TARGET_PORT',
  vhost: 'TARGET_VHOST',
  base_uri: 'BASE_URI',
  username: 'USERNAME',
  password: 'PASSWORD',
  config: 'CONFIG_FILE_PATH',
  node: 'NODE_ALIAS',
  non_interactive: 'NON_INTERACTIVE_MODE',
}

/** @returns null for 404  @throws {AdminError} */
export type Request = (method: string, path: string, body?: string) => Promise<{ found: unknown } | null>

export function completeOptions(given: Values, env: NodeJS.ProcessEnv): Values {
  const variables = Object.entries(VARIABLES).map(([option, name]) => [option, env[`RABBITMQADMIN_${name}`]])
  const options: Values = { ...Object.fromEntries(variables.filter(([, value]) => value)), ...given }
  const usual = join(env.HOME ?? '/', '.rabbitmqadmin.conf')
  const file = options.config ?? (existsSync(usual) ? usual : undefined)
  return file === undefined ? options : { ...readSection(file, options.node), ...options }
}

function baseOf({ base_uri: uri, ssl, hostname = 'localhost', port }: Values): URL {
  const isSecure = ssl?.toLowerCase() === 'true'
  const given = uri ?? `${isSecure ? 'https' : 'http'}://${hostname}:${port ?? (isSecure ? 15671 : 15672)}`
  if (!/^https?:/.test(given) || !URL.canParse(given)) throw misuse('the host, the port or the base URI is not valid')
  return new URL(given)
}

export function connectWith(options: Values): Request {
  const base = baseOf(options)
  const { username = 'guest', password = 'guest', timeout = '120', ssl_ca_cert_file: caFile } = options
  if (!/^[1-9]\d{0,5}$/.test(timeout)) throw misuse('the timeout must be a number of seconds, at least 1')
  const auth = base.username ? decodeURIComponent(`${base.username}:${base.password}`) : `${username}:${password}`
  const tls = { rejectUnauthorized: options.ssl_insecure?.toLowerCase() !== 'true', ca: caFile && readFileSync(caFile) }
  const prefix = (options.path_prefix ?? '').replace(/\/?(api)?$/, '')
  return async (method, below, body) => {
    const path = `${prefix}/api/${below}`
    const headers = body === undefined ? {} : { 'content-type': 'application/json' }
    const settings = { ...tls, method, path, auth, headers, signal: AbortSignal.timeout(1000 * Number(timeout)) }
    let received = ''
    const { status, answer } = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const { request } = base.protocol === 'https:' ? https : http
      request(base.origin, settings, resolve).on('error', reject).end(body)
    })
      .then(async (response) => {
        for await (const piece of response.setEncoding('utf8')) received += piece
        return { status: response.statusCode!, answer: JSON.parse(received || 'null') }
      })
      .catch(({ code, message }: NodeJS.ErrnoException) => {
        // Only `get` answers a write with a list, and this may be the last copy of its messages.
        if (method === 'POST' && received.startsWith('[{'))
          throw new AdminError(`The answer broke off, and these messages may have left their queue: ${received}`)
        throw new AdminError(`Could not connect to ${base.origin}: ${message || code}`)
      })
    if (status < 300) return { found: answer }
    if (status === 404) return null
    const why = String(answer?.detail ?? answer?.reason ?? status)
    throw new AdminError(status === 401 ? `Access refused: ${path}: ${why}` : why)
  }
}
