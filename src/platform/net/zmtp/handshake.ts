/**
 * The beginning of a connection: without security (NULL), with a login (PLAIN, rfc.zeromq.org/spec/24), or with keys
 * (CURVE, rfc.zeromq.org/spec/26). Each handshake is a generator that yields whenever it needs more bytes, and throws
 * if the connection must be closed. The error's message says why; it is one of a fixed set, unless it is a refusal.
 *
 * In CURVE, both sides make a short-term pair for this connection:
 *
 *     HELLO     →  the client's short-term key, and proof that it knows the server's public key
 *     WELCOME   ←  the server's short-term key, in a box that only the real server can make
 *     INITIATE  →  the client's permanent key, and a box in which that key vouches for the short-term one
 *     READY     ←  if the gate lets the permanent key in; otherwise ERROR
 *
 * The boxes of INITIATE and READY also hold each side's properties, among them the kind of port (ports.ts).
 *
 * Compasso speaks ZMTP 3.1 and 3.0; without keys also 2.0, and 1.0 to clients. It differs from the RFCs in this:
 * - The optional property `X-Port` names the kind of port: `clients`, `servers`, `workers`, `ref` or `peers`. If both
 *   sides send it, the values must match. Compasso's own processes also send `X-Cluster`, which clients ignore.
 * - A broker of a closed cluster sends `X-Closed` to a client without a login. The console names a user in `X-User`.
 * - ERROR has the reason `400` for a refused key or login, or the wrong kind of port. Other errors get an explanation in words,
 *   as do clients that send `X-Pack`.
 * - With NULL, READY is sent without waiting for the client's, so it precedes the ERROR for a wrong socket type.
 * - A PING is answered, but its time to live (RFC 37) is ignored, because an overloaded broker pauses its reading.
 */
import { randomBytes } from 'node:crypto'
import { KEY_BYTES, makePair } from '../../keys/pair.ts'
import type { ActingKey, Login } from '../credentials.ts'
import { admitsGuests, type Gate } from '../gates.ts'
import { mismatchOf, type Port, portMeantBy } from '../ports.ts'
import { seal, sharedKey, TAG_BYTES, unseal } from './box.ts'
import { Direction, EncryptedFraming } from './encrypted.ts'
import { type Framing, PlainFraming } from './framing.ts'
import type { Inlet } from './inlet.ts'
import { beginsVersion1, Version1Framing } from './version-1.ts'
import {
  closedProperty,
  commandBody,
  commandFrame,
  GREETING_BYTES,
  GREETING_START,
  greeting,
  hasPing,
  type Kind,
  LONGEST_IDENTITY,
  MECHANISM_AT,
  mechanismOf,
  misfitOf,
  nameOf,
  type Properties,
  readProperties,
  SIGNATURE_BYTES,
  SOCKET_TYPES,
  text,
  userProperty,
  writeProperties,
} from './wire.ts'

/** This side of a connection. A side that listens may have a gate, and one that connects may have credentials. */
export type Side = {
  kind: Kind
  /** Whether the other side made the connection. A side with a gate always listens. */
  listens?: boolean
  identity?: string | undefined
  gate?: Gate | undefined
  credentials?: ActingKey | undefined
  login?: Login | undefined
  /** The kind of port that a side with credentials means to reach. */
  port?: Port | undefined
  /** The cluster that this side names. */
  cluster?: string
}

/** `goOn` continues a handshake that has waited for something other than bytes. */
export type Transport = { inlet: Inlet; write(bytes: Buffer): void; goOn?(): void }

/** `identity`, `publicKey` and `cluster` are those of the other side. */
type Agreement = {
  framing: Framing
  identity: Buffer
  publicKey: Buffer | null
  cluster?: string | undefined
  isClosed?: true | undefined
}
export type Steps<T> = Generator<void, T>
export type Handshake = Steps<Agreement & { knowsPing: boolean }>

/** The two sides disagree about keys, or about the kind of port. The message says how, and is safe to print. */
export class KeyRefusal extends Error {}

/** The maximum size of a command. The longest ones have properties, to which a program may add its own. */
const COMMAND_BYTES = 64 * 1024
/** The version 1.0, and zeros that make HELLO longer than its answer. */
const HELLO_START = Buffer.concat([Buffer.of(1, 0), Buffer.alloc(72)])
const COOKIE_BYTES = 96
const VOUCH_BYTES = 96
const NONCE_BYTES = 24
/** The status of ZAP for a key that may not enter. libzmq reports a refusal to its program only if this is the reason. */
const DENIED = '400'
const OTHER_CLUSTER = 'the key belongs to another cluster'
const WRONG_LOGIN = 'wrong name or password'
const NO_LOGINS = 'this port takes no login: its cluster has ACCESS=keys, or it is not the port for clients'
const NOT_ZEROMQ = 'it does not speak the protocol of ZeroMQ'

export function* shakeHands(transport: Transport, side: Side): Handshake {
  const { gate, credentials, login } = side
  const { inlet } = transport
  const listens = side.listens === true || gate !== undefined
  // A side that listens greets in pieces, as libzmq does: what comes next depends on the other side's version.
  const own = credentials ? 'CURVE' : login ? 'PLAIN' : 'NULL'
  transport.write(listens ? GREETING_START.subarray(0, SIGNATURE_BYTES) : greeting(own))
  const version = yield* versionOf(transport, listens)
  if (version < 3) {
    if (!listens) throw new Error('it speaks a version of ZMTP before 3')
    if (gate && !admitsGuests(gate)) throw new KeyRefusal(`it speaks ZMTP ${version}.0, which has no keys`)
    return {
      knowsPing: false,
      publicKey: null,
      ...(yield* (version === 1 ? inVersion1 : inVersion2)(transport, side)),
    }
  }
  // A gate chooses its mechanism after it has seen the other side's.
  if (listens) transport.write(greeting('NULL').subarray(SIGNATURE_BYTES + 1, gate ? MECHANISM_AT : GREETING_BYTES))
  const theirs = yield* waitFor(() => inlet.take(GREETING_BYTES))
  const mechanism = mechanismOf(theirs, login !== undefined || gate !== undefined)
  const knowsPing = hasPing(theirs)
  if (login && mechanism !== 'PLAIN') throw new KeyRefusal(NO_LOGINS)
  if (login) return { knowsPing, ...(yield* withLogin(transport, side, login)) }
  if (gate?.takesPasswords && mechanism === 'PLAIN') {
    transport.write(greeting('PLAIN', true).subarray(MECHANISM_AT))
    return { knowsPing, ...(yield* checkLogin(transport, side, gate)) }
  }
  const hasKey = mechanism === 'CURVE'
  const needsKey = gate ? mechanism !== 'NULL' || !admitsGuests(gate) : credentials !== undefined
  if (gate) transport.write(greeting(needsKey ? 'CURVE' : 'NULL', needsKey).subarray(MECHANISM_AT))

  if (hasKey && !needsKey)
    throw new KeyRefusal(
      listens ? 'it has a key, but this port takes keys only with ACCESS=keys' : 'this port requires a key',
    )
  if (needsKey && !hasKey) throw new KeyRefusal(gate ? 'it has no key' : 'this port takes keys only with ACCESS=keys')
  if (credentials) return { knowsPing, ...(yield* asClient(transport, side, credentials)) }
  if (gate && hasKey) return { knowsPing, ...(yield* asServer(transport, side, gate)) }
  return { knowsPing, ...(yield* withoutKeys(transport, side)) }
}

/** Finds out the other side's major version, and leaves its bytes unread. A side that listens sends its own. */
function* versionOf({ inlet, write }: Transport, listens: boolean): Steps<number> {
  const start = yield* waitFor(() => inlet.peek(2))
  if (start[0] !== 0xff) {
    if (beginsVersion1(start)) return 1
    throw new Error(NOT_ZEROMQ)
  }
  const signature = yield* waitFor(() => inlet.peek(SIGNATURE_BYTES))
  // In version 1.0, these are the length and the flags of a long identity.
  if ((signature.at(-1)! & 1) === 0) return 1
  if (listens) write(GREETING_START.subarray(SIGNATURE_BYTES, SIGNATURE_BYTES + 1))
  const revision = (yield* waitFor(() => inlet.peek(SIGNATURE_BYTES + 1))).at(-1)!
  if (revision === 0) throw new Error('it speaks revision 0 of ZMTP, which is not supported')
  return revision < 3 ? 2 : revision
}

/** Version 1.0 has only an identity. To that version, our signature was an empty one. */
function* inVersion1({ inlet }: Transport, { kind }: Side): Steps<Omit<Agreement, 'publicKey'>> {
  // Two stray bytes pass for this handshake, and a DEALER would send their sender a share of the requests.
  if (kind !== 'ROUTER') throw new Error('it speaks ZMTP 1.0 or something else; a worker needs 2.0 or later')
  const framing = new Version1Framing(inlet)
  return { framing, identity: Buffer.from(yield* waitFor(() => framing.frame(LONGEST_IDENTITY))) }
}

/** Version 2.0 (rfc.zeromq.org/spec/15) has the number of the socket's type, an identity, and the frames of version 3. */
function* inVersion2({ inlet, write }: Transport, { kind }: Side): Steps<Omit<Agreement, 'publicKey'>> {
  write(Buffer.of(SOCKET_TYPES.indexOf(kind), 0, 0))
  const type = (yield* waitFor(() => inlet.take(MECHANISM_AT))).at(-1)!
  const misfit = misfitOf(SOCKET_TYPES[type] ?? '', kind)
  if (misfit !== null) throw new Error(misfit)
  const identity = Buffer.from(yield* waitFor(() => inlet.frame(LONGEST_IDENTITY)))
  return { framing: new PlainFraming(inlet), identity }
}

function* withoutKeys(transport: Transport, { kind, identity, cluster, gate }: Side): Steps<Agreement> {
  const closed = gate?.door?.isClosed ? [closedProperty()] : []
  send(transport, 'READY', writeProperties(kind, identity, false, undefined, cluster), ...closed)
  const theirs = readProperties(yield* receive(transport, 'READY'))
  requireFit(transport, theirs, kind)
  return {
    framing: new PlainFraming(transport.inlet),
    identity: theirs.identity,
    cluster: theirs.cluster,
    isClosed: theirs.isClosed,
    publicKey: null,
  }
}

function* withLogin(transport: Transport, { kind, identity, cluster }: Side, login: Login): Steps<Agreement> {
  const fields = [login.user, login.password].map((field) => text(Buffer.from(field).toString('latin1')))
  send(transport, 'HELLO', ...fields)
  yield* receive(transport, 'WELCOME', WRONG_LOGIN)
  send(transport, 'INITIATE', writeProperties(kind, identity, false, undefined, cluster))
  const theirs = readProperties(yield* receive(transport, 'READY'))
  requireFit(transport, theirs, kind)
  return { ...theirs, framing: new PlainFraming(transport.inlet), publicKey: null }
}

/** The connection gets the key that stands for its login. */
function* checkLogin(transport: Transport, { kind, identity, cluster }: Side, gate: Gate): Steps<Agreement> {
  const hello = yield* receive(transport, 'HELLO')
  const [user, rest] = split(hello.subarray(1), hello[0] ?? 0)
  const [password] = split(rest.subarray(1), rest[0] ?? 0)
  const publicKey = yield* settled(transport, gate.logIn!(String(user), String(password)))
  if (publicKey === null) {
    send(transport, 'ERROR', text(DENIED))
    throw new KeyRefusal(WRONG_LOGIN)
  }
  send(transport, 'WELCOME')
  const theirs = readProperties(yield* receive(transport, 'INITIATE'))
  requireFit(transport, theirs, kind)
  send(transport, 'READY', writeProperties(kind, identity, false, undefined, cluster))
  return { ...theirs, framing: new PlainFraming(transport.inlet), publicKey }
}

function* settled<T>(transport: Transport, promise: Promise<T>): Steps<T> {
  let outcome: PromiseSettledResult<T> | undefined
  void Promise.allSettled([promise]).then(([found]) => {
    outcome = found
    transport.goOn?.()
  })
  while (outcome === undefined) yield
  if (outcome.status === 'rejected') throw outcome.reason
  return outcome.value
}

/** Ends the handshake, and tells the other side why. */
function fail(transport: Transport, why: string): never {
  send(transport, 'ERROR', text(why))
  throw new Error(why)
}

function requireFit(transport: Transport, { type }: Properties, kind: Kind): void {
  const misfit = misfitOf(type, kind)
  if (misfit !== null) fail(transport, misfit)
}

function* asClient(
  transport: Transport,
  { kind, identity, port, cluster }: Side,
  credentials: ActingKey,
): Steps<Agreement> {
  const { serverKey, publicKey, secretKey } = credentials
  const own = makePair()
  const firstKey = sharedKey(serverKey, own.secretKey)
  send(transport, 'HELLO', HELLO_START, own.publicKey, box('CurveZMQHELLO---', numbered(1), firstKey, Buffer.alloc(64)))

  const welcome = open('WELCOME-', yield* receive(transport, 'WELCOME', OTHER_CLUSTER), firstKey)
  const [theirKey, cookie] = split(welcome, KEY_BYTES)
  const key = sharedKey(theirKey, own.secretKey)
  const vouch = box('VOUCH---', randomBytes(16), sharedKey(theirKey, secretKey), own.publicKey, serverKey)
  const properties = writeProperties(kind, identity, true, port, cluster)
  const user = credentials.user === undefined ? [] : [userProperty(credentials.user)]
  send(transport, 'INITIATE', cookie, box('CurveZMQINITIATE', numbered(2), key, publicKey, vouch, properties, ...user))

  const ready = yield* receive(transport, 'READY', 'the key is unknown at this port, or was removed')
  const theirs = readProperties(open('CurveZMQREADY---', ready, key))
  const mismatch = mismatchOf(port ?? null, theirs.port)
  if (mismatch !== null) throw new KeyRefusal(mismatch)
  const misfit = misfitOf(theirs.type, kind)
  if (misfit !== null) throw new Error(misfit)
  const cipher = {
    key,
    packs: theirs.packs,
    sending: new Direction('C', 2),
    receiving: new Direction('S', numberOf(ready)),
  }
  const framing = new EncryptedFraming(transport.inlet, cipher)
  return {
    framing,
    identity: theirs.identity,
    cluster: theirs.cluster,
    publicKey: serverKey,
  }
}

function* asServer(transport: Transport, { kind, identity, cluster }: Side, gate: Gate): Steps<Agreement> {
  const refuse = (why: string, readsWords = false, words = why): never => {
    send(transport, 'ERROR', text(readsWords ? words : DENIED))
    throw new KeyRefusal(why)
  }
  const [start, hello] = split(yield* receive(transport, 'HELLO'), HELLO_START.length)
  if (start[0] !== 1 || start[1] !== 0) fail(transport, 'its version of CURVE is not 1.0')
  const [theirKey, proof] = split(hello, KEY_BYTES)
  const firstKey = sharedKey(theirKey, gate.pair.secretKey)
  if (tryOpen('CurveZMQHELLO---', proof, firstKey) === null) refuse(OTHER_CLUSTER)
  const own = makePair()
  // A cookie lets a server forget its short-term pair until INITIATE. This one keeps the pair, so any bytes will do.
  send(transport, 'WELCOME', box('WELCOME-', randomBytes(16), firstKey, own.publicKey, randomBytes(COOKIE_BYTES)))

  const [, initiate] = split(yield* receive(transport, 'INITIATE'), COOKIE_BYTES)
  const key = sharedKey(theirKey, own.secretKey)
  const [publicKey, rest] = split(open('CurveZMQINITIATE', initiate, key), KEY_BYTES)
  const [vouch, properties] = split(rest, VOUCH_BYTES)
  // Only Compasso's own clients show the reason of a refusal to their user.
  const theirs = readProperties(properties)
  const vouched = tryOpen('VOUCH---', vouch, sharedKey(publicKey, own.secretKey))
  if (!vouched?.equals(Buffer.concat([theirKey, gate.pair.publicKey])))
    refuse('the secret key does not fit the public key', theirs.packs)
  const why = gate.check(publicKey, theirs.user)
  const mismatch = mismatchOf(portMeantBy(theirs), gate.port)
  // At the wrong port, a good key may be refused too. The other side learns the cause, and the audit log both reasons.
  if (mismatch !== null) refuse(why === null ? mismatch : `${mismatch}; ${why}`, theirs.packs, mismatch)
  if (why !== null) refuse(why, theirs.packs)
  requireFit(transport, theirs, kind)
  const isForUser = theirs.user !== undefined && gate.logIn !== undefined
  const actingKey = isForUser ? yield* settled(transport, gate.logIn!(theirs.user!, null)) : publicKey
  if (actingKey === null) refuse('its user is unknown', theirs.packs)
  send(
    transport,
    'READY',
    box('CurveZMQREADY---', numbered(1), key, writeProperties(kind, identity, true, gate.port, cluster)),
  )
  const cipher = {
    key,
    packs: theirs.packs,
    sending: new Direction('S', 1),
    receiving: new Direction('C', numberOf(initiate)),
  }
  return {
    framing: new EncryptedFraming(transport.inlet, cipher),
    identity: theirs.identity,
    cluster: theirs.cluster,
    publicKey: actingKey,
  }
}

function* waitFor(read: () => Buffer | null): Steps<Buffer> {
  for (;;) {
    const bytes = read()
    if (bytes !== null) return bytes
    yield
  }
}

const send = (transport: Transport, name: string, ...parts: Buffer[]): void =>
  transport.write(commandFrame(commandBody(name, ...parts)))

/**
 * Waits for a command.
 * @param denial what it means if the other side refuses instead; missing unless this side has shown a key or a login
 * @returns what follows its name
 */
function* receive({ inlet }: Transport, name: string, denial?: string): Steps<Buffer> {
  const body = yield* waitFor(() => inlet.frame(COMMAND_BYTES))
  const rest = body.subarray(1 + nameOf(body).length)
  if (nameOf(body) === name) return rest
  // The reason of a refusal is not authenticated, so it is reduced to a short line.
  if (nameOf(body) !== 'ERROR' || denial === undefined)
    throw new Error(`it sent something else where ${name} was expected`)
  const reason = rest.toString('latin1', 1, 80).replace(/[^ -~]/g, '?')
  throw new KeyRefusal(reason === DENIED ? denial : reason)
}

function split(bytes: Buffer, at: number): [Buffer, Buffer] {
  if (bytes.length < at) throw new RangeError('it sent a command that is too short')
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
  if (content === null) throw new Error('it sent a box that does not belong to this connection')
  return content
}

const numbered = (number: number): Buffer => Buffer.of(0, 0, 0, 0, 0, 0, 0, number)

/** Implementations begin to count at 0 or 1. If one began above 32 bits, its next box would fail to open. */
const numberOf = (bytes: Buffer): number => bytes.readUInt32BE(4)
