/** Finds a server's peer port, which is a new one at each start. */
import type { Credentials } from '../../../src/platform/keys/pair.ts'
import type { AskTarget } from '../../../src/platform/net/ask.ts'
import { readWhereabouts } from '../../../src/protocol/status.ts'

const LIMIT_MS = 2000

/** @returns the port itself, also if the server names a relay in front of it  @throws if the server does not answer */
export async function peerPortOf(healthUrl: string, credentials: Credentials): Promise<AskTarget> {
  const response = await fetch(new URL('/peer', healthUrl), { signal: AbortSignal.timeout(LIMIT_MS) })
  const found = readWhereabouts(await response.json())
  if (found === null) throw new Error(`${healthUrl} does not name a peer port yet`)
  return { url: `tcp://127.0.0.1:${found.endpoint.peer.split(':').at(-1)}`, port: 'peers', credentials }
}
