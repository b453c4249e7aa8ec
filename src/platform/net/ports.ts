/**
 * The kinds of ports. All have the same key pair, so the key does not tell a connection where it has arrived. So both
 * sides name the kind inside CURVE's boxes, where nobody on the way can change or remove it (P5 in gates.ts).
 */

/** The keys are the values of the property `X-Port`; the values are for people. */
export const PORT_NAMES = {
  clients: 'the port for clients',
  servers: 'the port for servers',
  workers: 'a port for workers',
  publishers: 'the port for publishers',
  subscribers: 'the port for subscribers',
  ref: 'the port of ref',
  peers: 'the peer channel',
} as const

export type Port = keyof typeof PORT_NAMES

/** ZeroMQ's library names no port. But each port of the proxy has its own socket types, which are in the box too. */
const PORT_OF_TYPE = new Map<string | null, Port>([
  ['PUB', 'publishers'],
  ['XPUB', 'publishers'],
  ['SUB', 'subscribers'],
  ['XSUB', 'subscribers'],
])

/** The port that a side which connects has named, or that its socket type implies; null if neither tells. */
export const portMeantBy = ({ port, type }: { port: string | null; type: string | null }): string | null =>
  port ?? PORT_OF_TYPE.get(type) ?? null

/** The other side's word is never printed, so that the number of different log lines is bounded. */
const nameOf = (port: string): string =>
  Object.hasOwn(PORT_NAMES, port) ? PORT_NAMES[port as Port] : 'an unknown port'

/** Why a connection must not open; null if both sides name the same port, or one names none. */
export function mismatchOf(meant: string | null, reached: string | null): string | null {
  if (meant === null || reached === null || meant === reached) return null
  return `meant for ${nameOf(meant)}, but reached ${nameOf(reached)}`
}

/** Whether a handshake was refused by `mismatchOf`. ZMTP's ERROR has only a text, so these words are part of the wire. */
export const isMismatch = (why: string): boolean => why.includes(', but reached ')
