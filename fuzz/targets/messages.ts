/** What the broker, the proxy, servers, ref and the client library receive. */
import assert from 'node:assert/strict'
import { pino } from 'pino'
import { refusalReply, requestsIn, serviceOf } from '../../src/broker/bodies.ts'
import { readClient, readWorker } from '../../src/broker/frames.ts'
import { errorIn } from '../../src/client/error.ts'
import { ClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { withTell } from '../../src/platform/logger/logger.ts'
import { type Data, isMap, readBody } from '../../src/protocol/envelope.ts'
import { refuse } from '../../src/protocol/errors.ts'
import { createClock } from '../../src/protocol/lamport.ts'
import { firstClock, lastClock, WIDE } from '../../src/protocol/msgpack/carried.ts'
import { decode, encode, MalformedError } from '../../src/protocol/msgpack/codec.ts'
import { scan } from '../../src/protocol/msgpack/scan.ts'
import { readPark, readWakes, writePark, writeWakes } from '../../src/protocol/park.ts'
import { type Instance, isCount } from '../../src/protocol/replica.ts'
import { absentTopic, callTopic, readSealed, readSignal } from '../../src/protocol/route.ts'
import { restamp, stampClock, stampId, writeStamp } from '../../src/protocol/stamp.ts'
import { Forward } from '../../src/proxy/forward.ts'
import { readRequest } from '../../src/ref/requests.ts'
import { receiveMessage } from '../../src/server/peers/receive.ts'
import { createSealer } from '../../src/server/peers/route/sealing.ts'
import { BYTES, MESSAGEPACK } from '../formats.ts'
import { type Targets, unless } from '../target.ts'
import { ENDPOINT, ORIGIN, recorded, SENDER, VIEW, VIEW_ID } from './samples.ts'

const ignore = (): void => {}
const envelopes = (common: Data, byService: Record<string, Data>): Buffer[] =>
  Object.entries(byService).map(([service, data]) => encode({ service, data: { ...common, ...data } }))

/** Separates the frames of a message within one input. MessagePack does not use this byte. */
const SEPARATOR = 0xc1
const joinFrames = (...frames: (string | Buffer)[]): Buffer =>
  Buffer.concat(frames.flatMap((frame) => [Buffer.of(SEPARATOR), Buffer.from(frame)]).slice(1))

function splitFrames(input: Buffer): Buffer[] {
  const end = input.indexOf(SEPARATOR)
  return end === -1 ? [input] : [input.subarray(0, end), ...splitFrames(input.subarray(end + 1))]
}

export const MESSAGES: Targets = {
  'broker-frames': () => ({
    format: BYTES,
    samples: [joinFrames('id', '', 'body'), joinFrames('id', writeStamp(Buffer.alloc(8), 1, 2), '', 'body')],
    read(input) {
      const frames = splitFrames(input)
      const stamp = readWorker(frames)?.stamp
      if (stamp !== undefined) stampId(restamp(stamp, stampClock(stamp)), 0)
      return readClient(frames) !== null
    },
  }),

  'broker-parking': () => ({
    format: MESSAGEPACK,
    samples: [
      Buffer.from(writePark({ key: 'take emails', waitMs: 100, againMs: 5 }, encode({})).subarray(1)),
      writeWakes({ 'take emails': 2 })[0]![1]!,
    ],
    read(input) {
      const counts = [...readWakes(input).values()]
      assert.ok(!counts.some((count) => !(count >= 1)), 'a count is out of range')
      return readPark(Buffer.concat([Buffer.of(0), input])) !== null || counts.length > 0
    },
  }),

  'broker-bodies': () => ({
    format: MESSAGEPACK,
    samples: recorded('request'),
    read(input) {
      assert.ok(requestsIn(input) >= 1 && isCount(firstClock(input)), 'a number is out of range')
      // All bodies that the scanner refuses get the same reply, so the short ones stand for the rest.
      if (scan(input) !== null && input.length > 16) return false
      assert.equal(scan(refusalReply(input, refuse('unavailable', ''), 1, 1)), null)
      return serviceOf(input) !== null
    },
  }),

  proxy() {
    let passed = 0
    const pass = (): void => void passed++
    const forward = new Forward({
      logger: withTell(pino({ level: 'silent' })),
      toSubscribers: pass,
      toPublishers: pass,
    })
    const bodies = [...recorded('published'), encode({ clock: 1, sent: WIDE })]
    return {
      format: BYTES,
      samples: [...bodies.map((body) => joinFrames('geral', body)), joinFrames('\x01geral'), joinFrames('\0geral')],
      read(input) {
        const before = passed
        const frames = splitFrames(input)
        if (frames.length === 1) forward.subscription(frames)
        else forward.publication(frames)
        assert.ok(isCount(forward.clock), 'the clock is out of range')
        return passed > before
      },
    }
  },

  replies() {
    const clock = createClock()
    return {
      format: MESSAGEPACK,
      samples: [...recorded('reply'), ...recorded('published')],
      read(input) {
        clock.merge(lastClock(input, 'clock') ?? firstClock(input))
        const value = unless(MalformedError, () => decode(input))
        if (!isMap(value)) return false
        const data = isMap(value.data) ? value.data : value
        clock.merge(data.clock)
        errorIn(data)
        assert.ok(isCount(clock.tick()), 'the clock is out of range')
        return true
      },
    }
  },

  servers: () => ({
    format: MESSAGEPACK,
    samples: [
      ...recorded('servers'),
      ...envelopes(
        { ...SENDER, view: VIEW_ID },
        {
          behind: {},
          view: { view: VIEW },
          clock: { round: 1, question: 1 },
          time: { question: 1, raw: 1.5, adjust: 0, wants: 0, fresh: true, epoch: 1, driftBound: 5 },
          correct: { round: 1, goal: -2, epoch: 1, half: 1, ppm: 5, since: 1 },
        },
      ),
    ],
    read(input) {
      let isAccepted = true
      receiveMessage(input, { onMessage: ignore, onTimekeeping: ignore }, () => {
        isAccepted = false
      })
      return isAccepted
    },
  }),

  route() {
    const key = new ClusterKey(Buffer.alloc(32))
    const [from, to] = ['a', 'b'] as [Instance, Instance]
    const sealed = createSealer(key, from, 'call').seal(to, Buffer.from('content'))
    const topics = [callTopic(to, sealed), absentTopic(from, to, 'proxy')]
    return {
      format: BYTES,
      samples: [encode({ service: 'sealed', data: sealed }), ...topics.map((topic) => Buffer.from(topic))],
      read(input) {
        const signal = readSignal(String(input))
        const found = signal?.type === 'call' ? signal.sealed : readSealed(unless(MalformedError, () => decode(input)))
        const content = found === null ? 'forged' : createSealer(key, to, 'call').open(found)
        if (typeof content !== 'string') assert.equal(String(content), 'content')
        return signal !== null || found !== null
      },
    }
  },

  ref: () => ({
    format: MESSAGEPACK,
    samples: envelopes(
      { user: 'server-1' },
      {
        rank: { exclude: [2], disks: [{ rank: 1, cluster: 'c', name: 'a' }] },
        leave: SENDER,
        forget: { rank: 2 },
        heartbeat: {
          ...SENDER,
          origin: ORIGIN,
          endpoint: ENDPOINT,
          fresh: false,
          installed: VIEW_ID,
          known: VIEW_ID,
          recorded: 1,
          quorum: 2,
          position: 7,
          joining: false,
          level: true,
          silent: [2],
          slow: [2],
          hears: ['j'],
        },
      },
    ),
    read(input) {
      const value = unless(MalformedError, () => decode(input))
      if (value === undefined) return false
      return readBody(value).requests.every((request) => !('refusal' in readRequest(request, SENDER.instance)))
    },
  }),
}
