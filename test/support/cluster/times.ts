/** Reads and compares the clocks of a cluster's servers. */

import { dial } from '../../../src/platform/net/zmtp/zmtp.ts'
import { type ClockStatus, readClockStatus } from '../../../src/protocol/clock-status.ts'
import type { Envelope } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import type { Cluster } from './cluster.ts'
import { ask, TEST_KEY } from './keys.ts'

/** A server's clock when it was read. `at` is this process's time then, which may be wrong by `error`, ms. */
export type ReadClock = ClockStatus & { rank: number; at: number; error: number }

type Listed = { rank: number; endpoint: { peer: string } }

/** Reads the clocks of all servers that answer. */
export async function readClocks({ config }: Cluster): Promise<ReadClock[]> {
  const { servers } = await ask(config.refUrl, 'status')
  const clocks: ReadClock[] = []
  // One after the other, so that no handshake delays an answer.
  for (const listed of servers as Listed[]) clocks.push(...(await readClock(listed)))
  return clocks.sort((a, b) => a.rank - b.rank)
}

const STATUS = [Buffer.alloc(0), encode({ service: 'status', data: {} })]
const LIMIT_MS = 2000

/** The round trip is measured on the open connection, because the handshake would add to the error. */
function readClock({ rank, endpoint }: Listed): Promise<ReadClock[]> {
  return new Promise((resolve) => {
    let from = 0
    const finish = (frames?: Buffer[]): void => {
      const to = performance.now()
      clearTimeout(timer)
      line.close()
      const time = frames === undefined ? null : readClockStatus((decode(frames.at(-1)!) as Envelope).data.time)
      resolve(time === null ? [] : [{ ...time, rank, at: (from + to) / 2, error: (to - from) / 2 }])
    }
    const onOpen = (): void => {
      from = performance.now()
      line.send(STATUS)
    }
    const line = dial(endpoint.peer, {
      credentials: TEST_KEY.credentials,
      heartbeats: false,
      onOpen,
      onMessage: finish,
    })
    const timer = setTimeout(finish, LIMIT_MS)
  })
}

/** Whether all clocks are certainly within `ms` of each other, as measured by this process. */
export function areWithin(clocks: readonly ReadClock[], ms: number): boolean {
  const latest = clocks.map(({ now, at, error }) => now - at + error)
  const earliest = clocks.map(({ now, at, error }) => now - at - error)
  return Math.max(...latest) - Math.min(...earliest) <= ms
}

/** Whether every server states that its clock is within `ms` of the agreed time, including its error. */
export const sayWithin = (clocks: readonly ReadClock[], ms: number): boolean =>
  clocks.every(({ offsetMs, errorMs }) => errorMs !== null && Math.abs(offsetMs) + errorMs <= ms)

/** Checks, from one reading to the next, that no clock goes back and that each runs between half and double speed. */
export function createWatch(): {
  look(clocks: readonly ReadClock[]): void
  readonly wrong: string[]
  readonly looks: number
} {
  const last = new Map<number, ReadClock>()
  const wrong: string[] = []
  let looks = 0
  return {
    wrong,
    get looks() {
      return looks
    },
    look(clocks) {
      looks++
      for (const clock of clocks) {
        const before = last.get(clock.rank)
        last.set(clock.rank, clock)
        if (before === undefined) continue
        const ran = clock.now - before.now
        const passed = clock.at - before.at
        const error = clock.error + before.error
        if (ran < 0) wrong.push(`server ${clock.rank} went back by ${-ran} ms`)
        if (ran < (passed - error) / 2 || ran > (passed + error) * 2)
          wrong.push(`server ${clock.rank} ran ${ran} ms in ${passed} ± ${error} ms`)
      }
    },
  }
}
