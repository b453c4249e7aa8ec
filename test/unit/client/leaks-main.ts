/**
 * The program that leaks.test.ts runs. In each round it uses clients in every way, with and without a broker that
 * answers, and closes some of them midway. It prints the memory and the handles that each round leaves behind. It never
 * calls `process.exit`, because it must end by itself.
 */
import { CallError, type Client, connect } from '../../../src/client/client.ts'
import { fakeBroker } from './fake-broker.ts'

/** An endpoint at which no process listens. Only root could bind this port. */
const NOBODY = 'tcp://127.0.0.1:9'
const ROUNDS = 12
const WARM_UP = 4
const SETTLED_MS = 30_000

/** Its signal lives as long as the program, so a listener that stayed on it would be a leak. */
const program = new AbortController()
const ignore = (): void => {}
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/**
 * Begins many subscriptions and calls, and ends some of them.
 * @param closes whether the caller will close the client
 */
async function use(client: Client, round: number, closes: boolean): Promise<void> {
  const signal = AbortSignal.timeout(20)
  const roundAbort = new AbortController()
  for (let i = 0; i < 100; i++) {
    const channel = `channel-${round}-${i}`
    const live = client.subscribe(channel, { live: true, signal: program.signal })
    if (i % 2 === 0 || !closes) live.close()
    void (async () => {
      for await (const _ of live) break
    })()
    const ordered = client.subscribe(channel, {
      from: i % 3 === 0 ? 'last' : i,
      signal: i % 5 === 0 ? signal : roundAbort.signal,
    })
    // No rejection may go unhandled, whether or not the subscription is read.
    if (i % 2 === 0)
      void (async () => {
        for await (const _ of ordered) break
      })().catch(ignore)
    if (i % 4 === 0) ordered.close()
    if (i % 25 === 0) await turn()
    client
      .call('double', { value: 'x'.repeat(1000) }, { signal: i % 2 === 0 ? signal : roundAbort.signal })
      .catch(ignore)
    client.call('double', { value: i }, { deadlineMs: i, signal: program.signal }).catch(expected)
    // This call waits until its deadline, unless the client is closed first.
    if (closes) client.call('double', { value: i }).catch(expected)
  }
  await turn()
  roundAbort.abort()
  await turn()
}

function expected(error: unknown): void {
  if (!(error instanceof CallError)) throw error
}

const resources = (): string[] => process.getActiveResourcesInfo().filter((name) => !/Pipe|TTY|FSReq/.test(name))
/** The number of handles that may stay open: the connection of the long-lived client that has a broker. */
const EXPECTED_HANDLES = 1

/**
 * Returns the handles that stay open after a round. It waits for that, because the round's timers end a little later,
 * and the client without a broker may just be trying to connect.
 */
async function leftOver(): Promise<string[]> {
  const limit = performance.now() + SETTLED_MS
  for (;;) {
    const left = resources()
    if (left.length <= EXPECTED_HANDLES || performance.now() > limit) return left
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

async function measure() {
  const left = await leftOver()
  for (let i = 0; i < 3; i++) {
    await turn()
    globalThis.gc!()
  }
  const { heapUsed, external } = process.memoryUsage()
  return { bytes: heapUsed + external, resources: left }
}

const broker = await fakeBroker(({ service, data }) =>
  service === 'history' ? { items: [], next: null, position: 7 } : { status: 'OK', value: data.value },
)
const lasting = [connect({ broker: NOBODY, proxy: NOBODY }), connect({ broker: broker.url, proxy: NOBODY })]
const closed: Promise<void>[] = []
const rounds: Awaited<ReturnType<typeof measure>>[] = []
for (let round = 0; round < ROUNDS; round++) {
  for (const client of lasting) await use(client, round, false)
  for (const urls of [[NOBODY], [NOBODY, broker.url]]) {
    const client = connect({ broker: urls, proxy: NOBODY })
    await use(client, round, true)
    closed.push(client.close(round % 2 === 0 ? 0 : 50))
  }
  await Promise.all(closed.splice(0))
  broker.bodies.length = 0
  if (round >= WARM_UP) rounds.push(await measure())
}
await Promise.all(lasting.map((client) => client.close(0)))
broker.close()
process.stdout.write(`${JSON.stringify(rounds)}\n`)
