/**
 * The file that `compasso keys add` writes for a client: addresses and credentials, as JSON. The keys are hex, because
 * ZeroMQ's own notation contains characters that break shells.
 */
import { isMap, parseJson } from '../../protocol/envelope.ts'
import { readText } from '../text/decode.ts'
import type { Credentials } from './pair.ts'

export type KeyFile = { broker: string[]; proxy: string[]; credentials: Credentials }

export function formatKeyFile(name: string, { broker, proxy, credentials }: KeyFile): string {
  const fields = {
    name,
    broker,
    proxy,
    serverkey: credentials.serverKey.toString('hex'),
    publickey: credentials.publicKey.toString('hex'),
    secretkey: credentials.secretKey.toString('hex'),
  }
  return `${JSON.stringify(fields, null, 2)}\n`
}

/**
 * @param writer where the error says that key files come from
 * @throws the error of the file system, or a TypeError (such as a TextError) that never quotes the content
 */
export function readKeyFile(path: string, writer = 'compasso keys add NAME'): KeyFile {
  const text = readText(path)
  const file = parseKeyFile(text)
  if (file !== null) return file
  let cause = 'a key or an address in it is missing or malformed'
  if (parseJson(text) === undefined) cause = text.trim() === '' ? 'it is empty' : 'it is not valid JSON'
  if (text.startsWith('compasso_key_')) cause = 'it has a token, which works only over HTTP'
  throw new TypeError(`${path} is not a key file; ${writer} writes one (${cause})`)
}

export function parseKeyFile(text: string): KeyFile | null {
  // The parser's own error would quote the text, which is secret.
  const value = parseJson(text)
  if (!isMap(value)) return null
  const { broker, proxy } = value
  const [serverKey, publicKey, secretKey] = [value.serverkey, value.publickey, value.secretkey].map(readKey)
  if (!areEndpoints(broker) || !areEndpoints(proxy) || !serverKey || !publicKey || !secretKey) return null
  return { broker, proxy, credentials: { serverKey, publicKey, secretKey } }
}

const readKey = (value: unknown): Buffer | null =>
  typeof value === 'string' && /^[0-9a-f]{64}$/i.test(value) ? Buffer.from(value, 'hex') : null

const areEndpoints = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length > 0 &&
  value.every((url) => typeof url === 'string' && /^tcp:\/\/[\w.-]+:\d{1,5}$/.test(url) && URL.canParse(url))
