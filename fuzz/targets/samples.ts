/** Recorded messages, and the parts that several targets use in their samples. */
import { readFileSync } from 'node:fs'

function vectors<T>(file: string): T[] {
  return JSON.parse(readFileSync(new URL(`../../../test/vectors/${file}`, import.meta.url), 'utf8'))
}

type Vector = { name: string; hex: string }
const bytesOf = ({ hex }: Vector): Buffer => Buffer.from(hex, 'hex')

export const recorded = (kind: 'request' | 'reply' | 'published' | 'servers'): Buffer[] =>
  vectors<Vector>('protocol.json')
    .filter(({ name }) => name.startsWith(kind))
    .map(bytesOf)

/** One request for each habit of clients in other languages. */
export const ofOldClients = (): Buffer[] =>
  vectors<{ requests: Vector[] }>('old-clients.json').map(({ requests }, at) =>
    bytesOf(requests[at % requests.length]!),
  )

export const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

export const ORIGIN = 'server-1@1'
export const SENDER = { cluster: 'c', rank: 1, instance: 'i', clock: 9 }
export const ENDPOINT = { peer: 'tcp://a:1', pub: 'tcp://[::1]:2' }
export const VIEW_ID = { number: 1, nonce: 'n' }
export const VIEW = {
  ...VIEW_ID,
  cluster: 'c',
  quorum: 1,
  members: [{ rank: 1, origin: ORIGIN, instance: 'i', endpoint: ENDPOINT }],
}
