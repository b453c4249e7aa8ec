/** What lessons and the challenge do to the real cluster: send messages, break servers, wait, and read the files. */

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Data, type Publication } from '../../client/client.ts'
import { httpGet } from '../../platform/net/http.ts'
import type { Copy, Line, Observation, Said } from '../../protocol/console/lab.ts'
import { type FaultKind, MAX_FAULT_SECONDS } from '../../protocol/faults.ts'
import { followCopies } from './files.ts'
import { type LabServer, readServers } from './servers.ts'
import type { Surroundings } from './surroundings.ts'

const CHANNEL = 'lab'
const PUBLICATIONS = 'publications.jsonl'
const POLL_MS = 100
const FLUSH_MS = 1000
const TIDYING_MS = 10_000
/** The limit for each wait. A lesson's faults last longer, so they never heal in the middle of one. */
const WAIT_TIMEOUT_MS = 40_000

export type SayOptions = { id?: string; deadlineMs?: number }

export type Experiment = Awaited<ReturnType<typeof beginExperiment>>

/**
 * Heals the cluster, and waits until it is whole.
 * @param signal ends the experiment: whatever it is waiting for then rejects
 * @param observe receives what the learner is to see
 */
export async function beginExperiment(
  surroundings: Surroundings,
  signal: AbortSignal,
  observe: (observation: Observation) => void,
) {
  const { client, processes, roster, breaker, files } = surroundings
  const servers = surroundings.servers()
  /** The ids of all requests begin with this name. */
  const name = `lab-${randomBytes(4).toString('hex')}`
  let requests = 0
  const follow = (file: string, among: readonly number[] = servers) => followCopies(files, among, file, name)
  const wait = (ms: number): Promise<void> => sleep(ms, undefined, { signal })
  const look = (among: readonly number[] = servers): Promise<LabServer[]> =>
    until('the servers to answer', async () => readServers(await roster.refresh(), among))

  /** Tries something until it gives a result. @param what completes "waiting for …" */
  async function until<T>(what: string, attempt: () => Promise<T | false | undefined>): Promise<T> {
    for (const end = performance.now() + WAIT_TIMEOUT_MS; performance.now() < end; await wait(POLL_MS)) {
      const result = await attempt()
      if (result !== false && result !== undefined) return result
    }
    throw new Error(`timed out after ${WAIT_TIMEOUT_MS / 1000} s waiting for ${what}`)
  }

  async function call(service: string, data: Data, options: SayOptions = {}) {
    const { id = `${name}-${++requests}`, deadlineMs = WAIT_TIMEOUT_MS } = options
    const from = performance.now()
    let answer = 'OK'
    try {
      await client.call(service, data, { id, deadlineMs, signal })
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (error.code === 'unauthorised')
        throw new Error(`the Lab writes as ${data.user}, but that name has a password; start with another DATA_DIR`)
      answer = error.code
    }
    return { id, answer, ms: Math.round(performance.now() - from) }
  }

  async function say(user: string, text: string, options?: SayOptions): Promise<Said> {
    return { user, text, ...(await call('publish', { user, channel: CHANNEL, message: text }, options)) }
  }

  /** Waits until these servers have written everything that was answered so far, whatever that is. */
  async function settle(among: readonly number[] = servers): Promise<void> {
    // A login comes after all earlier answers in the order, and the files are written in that order.
    const logins = await follow('logins.jsonl', among)
    const { id } = await call('login', { user: 'ana' })
    const { n } = await until('a login to reach a file', async () =>
      (await logins()).flatMap(({ lines }) => lines).find((line) => line.id === id),
    )
    await until('the servers to write their files', async () =>
      (await look(among)).every(({ position }) => position >= n),
    )
  }

  async function copiesOf(messages: readonly { id: string }[]): Promise<Copy[]> {
    const ids = new Set(messages.map(({ id }) => id))
    return (await publications()).map((copy) => ({ ...copy, lines: copy.lines.filter(({ id }) => ids.has(id)) }))
  }

  async function heal(): Promise<void> {
    signal.throwIfAborted()
    await breaker.heal()
    await until('all servers to work together', async () => (await look()).every(({ isWorking }) => isWorking))
  }

  async function breakQuietly(kind: FaultKind, targets: number[], ms = 0): Promise<void> {
    signal.throwIfAborted()
    await breaker.break({ kind, servers: targets, seconds: MAX_FAULT_SECONDS, ms })
  }

  await heal()
  const publications = await follow(PUBLICATIONS)
  await call('channel', { channel: CHANNEL })
  return {
    name,
    servers,
    observe,
    wait,
    until,
    look,
    call,
    /** Like `call`, but it returns the reply, and a refusal ends the experiment. */
    ask: (service: string, data: Data): Promise<Data> =>
      client.call(service, data, { id: `${name}-${++requests}`, deadlineMs: WAIT_TIMEOUT_MS, signal }),
    /** Sends a request even if the experiment has been ended, and ignores the answer. */
    tidyUp: (service: string, data: Data): Promise<unknown> =>
      client.call(service, data, { deadlineMs: TIDYING_MS }).catch(() => {}),
    say,
    follow,
    settle,
    copiesOf,
    heal,
    breakQuietly,
    differences: () => files.differences(servers),
    /**
     * A trace is sent in batches, so a killed server takes its end with it. A new reader gets it sent at once.
     * @returns a function that does this to a server, within a few milliseconds
     */
    async prepareFlush(): Promise<(server: number) => Promise<void>> {
      const all = await processes.list()
      return async (server) => {
        const url = all.find(({ name }) => name === `server-${server}`)?.url
        const trace =
          url && (await httpGet(`${url}/trace`, AbortSignal.timeout(FLUSH_MS), processes.token).catch(() => {}))
        if (trace) trace.destroy()
      }
    },
    async break(kind: FaultKind, targets: number[], ms = 0): Promise<void> {
      await breakQuietly(kind, targets, ms)
      observe({ type: 'fault', kind, servers: targets, ms })
    },
    /** Subscribes until the experiment ends. @returns a list that grows with each of the experiment's messages */
    async listen(from?: number): Promise<Publication[]> {
      const subscription = client.subscribe(CHANNEL, from === undefined ? { live: true, signal } : { from, signal })
      const heard: Publication[] = []
      const collect = async (): Promise<void> => {
        for await (const item of subscription as AsyncIterable<Publication>)
          if (item.id.startsWith(name)) heard.push(item)
      }
      // A subscription fails only before its first item, and then `ready` rejects too.
      collect().catch(() => {})
      await subscription.ready
      return heard
    },
    /** Waits until some server has the message in its file. */
    lineOf: (said: Said): Promise<Line> =>
      until('a message to reach a file', async () => (await copiesOf([said])).flatMap(({ lines }) => lines)[0]),
    /** Shows what each file has of these messages, once all servers but the broken ones are up to date. */
    async showFiles(messages: readonly { id: string }[], broken: number[] = []): Promise<Copy[]> {
      await settle(servers.filter((server) => !broken.includes(server)))
      const copies = await copiesOf(messages)
      observe({ type: 'files', file: PUBLICATIONS, copies, broken })
      return copies
    },
  }
}
