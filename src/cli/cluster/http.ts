/** Asks the processes of the cluster over HTTP. It does not use `fetch`, which is slow to load. */
import { get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import type { Config } from '../../platform/config/config.ts'
import { bearer } from '../../platform/process/http-guard.ts'

const LIMIT_MS = 3000

/** @throws an `AbortError` if no answer comes in time, a `SyntaxError` if it is not JSON, or the connection's error */
export async function getJson(url: string, limitMs = LIMIT_MS, token?: string): Promise<unknown> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(url, { agent: false, headers: bearer(token), signal: AbortSignal.timeout(limitMs) }, resolve).on(
      'error',
      reject,
    )
  })
  return JSON.parse(await text(response))
}

/** No variable says where the gateway is. It is expected on the broker's host, or where docker-compose.yml puts it. */
export function gatewayUrl({ brokerUrls, httpPort }: Config): string {
  const host = brokerUrls[0]!.replace(/^tcp:\/\/|:\d+$/g, '')
  return `http://${host === 'broker' ? 'console' : host}:${httpPort}`
}
