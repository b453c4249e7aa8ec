/** The bytes of a ZeroMQ connection, with and without keys, and the credentials that people present. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { parseClientKey } from '../../src/platform/keys/client-keys.ts'
import { ClusterKey, parseClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { formatKeyFile, parseKeyFile } from '../../src/platform/keys/key-file.ts'
import { KEY_BYTES, makePair } from '../../src/platform/keys/pair.ts'
import { createTokens, readToken } from '../../src/platform/keys/tokens.ts'
import type { Gate } from '../../src/platform/net/gates.ts'
import { seal, TAG_BYTES } from '../../src/platform/net/zmtp/box.ts'
import { Direction, EncryptedFraming } from '../../src/platform/net/zmtp/encrypted.ts'
import type { Side } from '../../src/platform/net/zmtp/handshake.ts'
import { Inlet } from '../../src/platform/net/zmtp/inlet.ts'
import { Peer } from '../../src/platform/net/zmtp/peer.ts'
import {
  commandBody,
  commandFrame,
  greeting,
  PING,
  pack,
  sizeOf,
  writeProperties,
} from '../../src/platform/net/zmtp/wire.ts'
import { BYTES, JSON_TEXT } from '../formats.ts'
import { type Targets, unless } from '../target.ts'
import { json } from './samples.ts'

const FRAME_BYTES = 300
const secret = (fill: number): Buffer => Buffer.alloc(KEY_BYTES, fill)
const message = (...frames: Buffer[]): Buffer => pack([frames], sizeOf(frames))
const TRAFFIC = Buffer.concat([commandFrame(PING), message(Buffer.alloc(0), Buffer.from('body'))])
const SERVER = makePair(secret(1))
const CREDENTIALS = { ...makePair(secret(2)), serverKey: SERVER.publicKey }
const GATE: Gate = {
  port: 'ref',
  onRefused() {},
  pair: SERVER,
  hasGuests: true,
  check: (key: Buffer) => (key.equals(CREDENTIALS.publicKey) ? null : 'unknown'),
}

/** A peer on a socket that only records what is written. */
function openPeer(side: Side) {
  const written: Buffer[] = []
  const listeners: Record<string, () => void> = {}
  let isDestroyed = false
  let messages = 0
  const ignore = (): void => {}
  const socket = {
    on(event: string, listener: () => void) {
      listeners[event] = listener
    },
    destroy() {
      isDestroyed = true
    },
    write: (bytes: Buffer) => written.push(bytes),
    end: ignore,
    resume: ignore,
    isPaused: () => false,
  }
  const peer = new Peer(
    socket as unknown as Socket,
    { frameBytes: FRAME_BYTES, ...side },
    { onOpen: ignore, onReadable: ignore, onClose: ignore },
  )
  return {
    written,
    take(bytes: Buffer): void {
      if (!isDestroyed) peer.take(bytes)
      for (; peer.hasMessage; messages++)
        assert.ok(
          peer.receive().every(({ length }) => length <= FRAME_BYTES),
          'a frame is too large',
        )
    },
    close() {
      const { isOpen } = peer
      listeners.close!()
      return { isOpen, messages }
    },
  }
}

export const CONNECTIONS: Targets = {
  zmtp() {
    const start = [greeting('NULL'), commandFrame(commandBody('READY', writeProperties('DEALER', 'ana')))]
    return {
      format: BYTES,
      samples: [
        ...[TRAFFIC, TRAFFIC, message(Buffer.alloc(FRAME_BYTES))].map((rest) => Buffer.concat([...start, rest])),
        // ZMTP 2.0 and 1.0.
        Buffer.concat([Buffer.from('ff00000000000000017f01030000', 'hex'), TRAFFIC]),
        Buffer.from('01000101ff0000000000000003006869', 'hex'),
      ],
      read(input) {
        const peer = openPeer({ kind: 'ROUTER', gate: GATE })
        // TCP may cut the stream anywhere.
        const cut = (input.length * 7919) % 131
        peer.take(input.subarray(0, cut))
        peer.take(input.subarray(cut))
        return peer.close().messages > 0
      },
    }
  },

  /**
   * A recorded handshake is useless, because each one has new keys. So a real client talks to a real server, and the input
   * says how one of their turns is damaged: which turn, a change of its length, and pairs of a place and bits to flip.
   */
  curve: () => ({
    format: BYTES,
    samples: [0, 1, 2, 3, 4, 5].map((turn) => Buffer.of(turn, 0, 1, 0, 40, 0, 100, 0, 150, 0, 250, 0)),
    read(input) {
      const client = openPeer({ kind: 'DEALER', port: 'ref', credentials: CREDENTIALS })
      const server = openPeer({ kind: 'ROUTER', gate: { ...GATE, hasGuests: false } })
      const [damagedTurn = 0, shorter = 0] = input
      const turns = [client, server, client, server, client, server]
      for (const [turn, sender] of turns.entries()) {
        let bytes = Buffer.concat(sender.written.splice(0))
        if (turn === damagedTurn % turns.length) {
          bytes = bytes.subarray(0, bytes.length - shorter)
          for (let at = 3; at < input.length; at += 2) bytes[input[at - 1]! % bytes.length]! ^= input[at]!
        }
        const receiver = sender === client ? server : client
        receiver.take(bytes)
      }
      return [client.close(), server.close()].every(({ isOpen }) => isOpen)
    },
  }),

  /** The input is the content of a box, which is sealed with the right key. Its first byte has the flags. */
  'curve-boxes'() {
    const key = secret(3)
    const head = commandBody('MESSAGE', Buffer.alloc(8))
    const tag = Buffer.alloc(TAG_BYTES)
    const [sending, receiving] = [new Direction('C', 0), new Direction('C', 0)]
    return {
      format: BYTES,
      samples: [Buffer.from('\x01body'), Buffer.concat([Buffer.of(4), TRAFFIC])],
      read(input) {
        const inlet = new Inlet()
        inlet.add(message(Buffer.concat([head, seal(Buffer.concat([tag, input]), sending.advance(), key)])))
        const framing = new EncryptedFraming(inlet, { key, sending, receiving, packs: true })
        for (;;) {
          const frame = unless(Error, () => framing.frame(FRAME_BYTES))
          if (!frame) return frame === null
          assert.ok(frame.length <= FRAME_BYTES, 'a frame is too large')
        }
      },
    }
  },

  /** A large box is damaged. The input has triples: a place in two bytes, and bits to flip. */
  'curve-large'() {
    const data = Buffer.alloc(13_000, 'data')
    const open = (inlet: Inlet) =>
      new EncryptedFraming(inlet, {
        key: secret(3),
        sending: new Direction('C', 0),
        receiving: new Direction('C', 0),
        packs: true,
      })
    const original = open(new Inlet()).pack([[data]], sizeOf([data]))
    return {
      format: BYTES,
      samples: [7, 8, 30, 200].map((place) => Buffer.of(0, place, 0)),
      read(input) {
        const bytes = Buffer.from(original)
        for (let at = 2; at < input.length; at += 3) bytes[input.readUInt16BE(at - 2) % bytes.length]! ^= input[at]!
        const inlet = new Inlet()
        inlet.add(bytes)
        const frame = unless(Error, () => open(inlet).frame(data.length))
        if (frame) assert.ok(frame.equals(data), 'changed data was accepted')
        return Boolean(frame)
      },
    }
  },

  'key-files': () => ({
    format: JSON_TEXT,
    samples: [
      Buffer.from(formatKeyFile('ana', { broker: ['tcp://a:1'], proxy: ['tcp://a:2'], credentials: CREDENTIALS })),
    ],
    read: (input) => parseKeyFile(input.toString()) !== null,
  }),

  'key-list': () => ({
    format: JSON_TEXT,
    samples: [json({ name: 'ana', worker: null }), json({ name: 'a.b', worker: 'mean' })],
    read(input) {
      const key = unless(Error, () => parseClientKey(input.toString(), CREDENTIALS.publicKey))
      if (key) assert.match(key.name, /^[!-~]+$/, 'a name is not safe to print')
      return Boolean(key)
    },
  }),

  'cluster-key': () => ({
    format: JSON_TEXT,
    samples: [json({ secret: secret(5).toString('hex') })],
    read: (input) => parseClusterKey(input.toString()) !== null,
  }),

  /** A token counts as accepted if it has the right form. None but the original may be valid. */
  tokens() {
    const tokens = createTokens(new ClusterKey(secret(4)))
    const original = tokens.make('josé', 'hash', Date.UTC(3000))
    return {
      format: BYTES,
      samples: [Buffer.from(original)],
      read(input) {
        const token = input.toString()
        const user = readToken(token)?.user
        assert.equal(tokens.isValid(token, user ?? 'josé', 'hash'), token === original)
        return user !== undefined
      },
    }
  },
}
