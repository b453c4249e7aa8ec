/**
 * The beginning of a connection: without security (NULL), or with keys (CURVE, rfc.zeromq.org/spec/26). Each handshake
 * is a generator that yields whenever it needs more bytes, and throws if the connection must be closed.
 *
 * In CURVE, both sides make a short-term pair for this connection:
 *
 *     HELLO     →  the client's short-term key, and proof that it knows the server's public key
 *     WELCOME   ←  the server's short-term key, in a box that only the real server can make
 *     INITIATE  →  the client's permanent key, and a box in which that key vouches for the short-term one
 *     READY     ←  if the gate lets the permanent key in; otherwise ERROR
 */
import { randomBytes } from 'node:crypto'
import type { Gate } from '../keys/gates.ts'
import { type Credentials, KEY_BYTES, makePair } from '../keys/pair.ts'
import { seal, sharedKey, TAG_BYTES, unseal } from './box.ts'
import { Direction, EncryptedFraming } from './encrypted.ts'
import {
  commandBody,
  commandFrame,
  type Framing,
  GREETING_BYTES,
  GREETING_START,
  greeting,
  hasPing,
  type Inlet,
  type Kind,
  mechanismOf,
  nameOf,
  PlainFraming,
  readProperties,
  text,
  writeProperties,
} from './wire.ts'

/** This side of a connection. A side that listens may have a gate, and one that connects may have credentials. */
export type Side = {
  kind: Kind
  identity?: string | undefined
  gate?: Gate | undefined
  credentials?: Credentials | undefined
}

export type Connection = { inlet: Inlet; write(bytes: Buffer): void }

/** `identity` and `publicKey` are those of the other side. */
type Agreement = { framing: Framing; identity: Buffer; publicKey: Buffer | null }
export type Steps<T> = Generator<void, T>
export type Handshake = Steps<Agreement & { knowsPing: boolean }>

/** The two sides disagree about keys. The message says how, and is safe to print. */
export class KeyRefusal extends Error {}

/** The maximum size of a command. The longest one contains an identity of at most 255 bytes. */
const COMMAND_BYTES = 4096
/** The version 1.0, and zeros that make HELLO longer than its answer. */
const HELLO_START = Buffer.concat([Buffer.of(1, 0), Buffer.alloc(72)])
const COOKIE_BYTES = 96
const VOUCH_BYTES = 96
const NONCE_BYTES = 24

export function* shakeHands(connection: Connection, side: Side): Handshake {
  const { gate, credentials } = side
  // A gate chooses its mechanism after it has seen the other side's. ZeroMQ sends that once it has seen this much.
  connection.write(gate ? GREETING_START : greeting(credentials ? 'CURVE' : 'NULL'))
  const theirs = yield* waitFor(() => connection.inlet.take(GREETING_BYTES))
  const hasKey = mechanismOf(theirs) === 'CURVE'
  const needsKey = gate ? hasKey || !gate.hasGuests : credentials !== undefined
  if (gate) connection.write(greeting(needsKey ? 'CURVE' : 'NULL', needsKey).subarray(GREETING_START.length))

  if (hasKey && !needsKey) throw new KeyRefusal('this port requires a key')
  if (needsKey && !hasKey) throw new KeyRefusal(gate ? 'it has no key' : 'this port takes keys only with ACCESS=keys')
  const knowsPing = hasPing(theirs)
  if (credentials) return { knowsPing, ...(yield* asClient(connection, side, credentials)) }
  if (gate && hasKey) return { knowsPing, ...(yield* asServer(connection, side, gate)) }
  return { knowsPing, ...(yield* withoutKeys(connection, side)) }
}

function* withoutKeys(connection: Connection, { kind, identity }: Side): Steps<Agreement> {
  send(connection, 'READY', writeProperties(kind, identity))
  const theirs = readProperties(yield* receive(connection, 'READY'), kind)
  return { framing: new PlainFraming(connection.inlet), identity: theirs.identity, publicKey: null }
}

function* asClient(connection: Connection, { kind, identity }: Side, credentials: Credentials): Steps<Agreement> {
  const { serverKey, publicKey, secretKey } = credentials
  const own = makePair()
  const firstKey = sharedKey(serverKey, own.secretKey)
  send(
    connection,
    'HELLO',
    HELLO_START,
    own.publicKey,
    box('CurveZMQHELLO---', numbered(1), firstKey, Buffer.alloc(64)),
  )

  const welcome = open('WELCOME-', yield* receive(connection, 'WELCOME'), firstKey)
  const [theirKey, cookie] = split(welcome, KEY_BYTES)
  const key = sharedKey(theirKey, own.secretKey)
  const vouch = box('VOUCH---', randomBytes(16), sharedKey(theirKey, secretKey), own.publicKey, serverKey)
  const properties = writeProperties(kind, identity, true)
  send(connection, 'INITIATE', cookie, box('CurveZMQINITIATE', numbered(2), key, publicKey, vouch, properties))

  const ready = yield* receive(connection, 'READY')
  const theirs = readProperties(open('CurveZMQREADY---', ready, key), kind)
  const cipher = {
    key,
    isBulk: theirs.isBulk,
    sending: new Direction('C', 2),
    receiving: new Direction('S', numberOf(ready)),
  }
  return { framing: new EncryptedFraming(connection.inlet, cipher), identity: theirs.identity, publicKey: serverKey }
}

function* asServer(connection: Connection, { kind, identity }: Side, gate: Gate): Steps<Agreement> {
  const refuse = (why: string): never => {
    send(connection, 'ERROR', text(why))
    throw new KeyRefusal(why)
  }
  const [, hello] = split(yield* receive(connection, 'HELLO'), HELLO_START.length)
  const [theirKey, proof] = split(hello, KEY_BYTES)
  const firstKey = sharedKey(theirKey, gate.pair.secretKey)
  if (tryOpen('CurveZMQHELLO---', proof, firstKey) === null) refuse('the key belongs to another cluster')
  const own = makePair()
  // A cookie lets a server forget its short-term pair until INITIATE. This one keeps the pair, so any bytes will do.
  send(connection, 'WELCOME', box('WELCOME-', randomBytes(16), firstKey, own.publicKey, randomBytes(COOKIE_BYTES)))

  const [, initiate] = split(yield* receive(connection, 'INITIATE'), COOKIE_BYTES)
  const key = sharedKey(theirKey, own.secretKey)
  const [publicKey, rest] = split(open('CurveZMQINITIATE', initiate, key), KEY_BYTES)
  const [vouch, properties] = split(rest, VOUCH_BYTES)
  const vouched = tryOpen('VOUCH---', vouch, sharedKey(publicKey, own.secretKey))
  if (!vouched?.equals(Buffer.concat([theirKey, gate.pair.publicKey])))
    refuse('the secret key does not fit the public key')
  const why = gate.check(publicKey)
  if (why !== null) refuse(why)
  const theirs = readProperties(properties, kind)
  send(connection, 'READY', box('CurveZMQREADY---', numbered(1), key, writeProperties(kind, identity, true)))
  const cipher = {
    key,
    isBulk: theirs.isBulk,
    sending: new Direction('S', 1),
    receiving: new Direction('C', numberOf(initiate)),
  }
  return { framing: new EncryptedFraming(connection.inlet, cipher), identity: theirs.identity, publicKey }
}

function* waitFor(read: () => Buffer | null): Steps<Buffer> {
  for (;;) {
    const bytes = read()
    if (bytes !== null) return bytes
    yield
  }
}

const send = (connection: Connection, name: string, ...parts: Buffer[]): void =>
  connection.write(commandFrame(commandBody(name, ...parts)))

/** Waits for a command. @returns what follows its name */
function* receive({ inlet }: Connection, name: string): Steps<Buffer> {
  const body = yield* waitFor(() => inlet.frame(COMMAND_BYTES))
  const rest = body.subarray(1 + nameOf(body).length)
  if (nameOf(body) === name) return rest
  // Only a server may refuse. Its reason is not authenticated, so it is reduced to a short line.
  if (nameOf(body) === 'ERROR' && name !== 'HELLO' && name !== 'INITIATE')
    throw new KeyRefusal(rest.toString('latin1', 1, 80).replace(/[^ -~]/g, '?'))
  throw new Error(`${name} was expected`)
}

function split(bytes: Buffer, at: number): [Buffer, Buffer] {
  if (bytes.length < at) throw new RangeError('a command that is too short')
  return [bytes.subarray(0, at), bytes.subarray(at)]
}

/** A nonce is a fixed prefix and a variable end. @returns that end, followed by the box */
function box(prefix: string, end: Buffer, key: Buffer, ...content: Buffer[]): Buffer {
  const nonce = Buffer.concat([Buffer.from(prefix), end])
  return Buffer.concat([end, seal(Buffer.concat([Buffer.alloc(TAG_BYTES), ...content]), nonce, key)])
}

/** The reverse of `box`. */
function tryOpen(prefix: string, bytes: Buffer, key: Buffer): Buffer | null {
  const [end, sealed] = split(bytes, NONCE_BYTES - prefix.length)
  return unseal(sealed, Buffer.concat([Buffer.from(prefix), end]), key)
}

function open(prefix: string, bytes: Buffer, key: Buffer): Buffer {
  const content = tryOpen(prefix, bytes, key)
  if (content === null) throw new Error('a box that does not belong to this connection')
  return content
}

const numbered = (number: number): Buffer => Buffer.of(0, 0, 0, 0, 0, 0, 0, number)

/** Implementations begin to count at 0 or 1. If one began above 32 bits, its next box would fail to open. */
const numberOf = (bytes: Buffer): number => bytes.readUInt32BE(4)
