/** Watches the cluster for all open pages together: it reads every process's trace, and asks for its status each second. */
import { createInterface } from 'node:readline'
import { aborted, createBell, endedBy } from '../../platform/base/waiting.ts'
import { askServerStatus } from '../../platform/net/ask.ts'
import { compareChecksums } from '../../platform/net/comparison.ts'
import { httpGet } from '../../platform/net/http.ts'
import { askWhereabouts } from '../../platform/net/roster.ts'
import type { Comparison, LiveServer, LiveState, LiveStatus } from '../../protocol/console/live.ts'
import { isStarting, type ServerStatus } from '../../protocol/status.ts'
import { mayAnswer, type Process, type Processes } from './processes.ts'
import type { KeptRoster, Roster } from './roster.ts'
import { at } from './servers.ts'
import { nameSurvivors } from './survivors.ts'

const ROUND_MS = 900
/** A server that takes longer to answer is shown as unreachable. */
const ANSWER_MS = 1500
const COMPARE_MS = 1500
/** If the files have grown by this much between two comparisons, the servers are busy, and are asked less often. */
const BUSY_BYTES = 1 << 20
const BUSY_COMPARE_MS = 8000
/** A trace has several lines per second. After this much silence, its connection is made anew. */
const SILENT_TRACE_MS = 70_000

/** What is needed to look at a cluster. `logs` has the names of all public files. */
export type Watched = { processes: Processes; roster: KeptRoster; logs: readonly string[] }

export type Listener = {
  status(status: LiveStatus): void
  /** @param batch a `TraceBatch` as JSON. The console passes it on without parsing it, which matters under load. */
  trace(process: string, batch: string): void
}

/** Watches until the signal is aborted. Never rejects. */
export async function watch({ processes, roster, logs }: Watched, listener: Listener, signal: AbortSignal) {
  const bell = createBell(signal)
  const traced = new Set<string>()
  /** By the name of a process: aborted if its trace has ended during this round. */
  const ends = new Map<string, AbortController>()
  let servers: LiveServer[] = []
  let comparison: Comparison | null = null
  let compareAt = 0

  const endOf = (name: string): AbortController => {
    if (!ends.has(name)) ends.set(name, new AbortController())
    return ends.get(name)!
  }
  const follow = async ({ name, url }: Process): Promise<void> => {
    traced.add(url)
    const wasOpen = await readTrace(url, processes.token, (batch) => listener.trace(name, batch), signal)
    traced.delete(url)
    if (!wasOpen) return
    // A trace ends when its process dies, and the pages should learn that at once.
    endOf(name).abort()
    bell.ring()
  }
  const compare = async (listed: Roster['servers']): Promise<void> => {
    const answering = listed.flatMap(({ rank, peer }, index) =>
      peer === null || !hasFiles(servers[index]!.state) ? [] : [{ rank, peer }],
    )
    compareAt = Number.POSITIVE_INFINITY
    const before = comparison?.bytes ?? Number.POSITIVE_INFINITY
    comparison = answering.length === 0 ? null : await compareChecksums(answering, logs, at).catch(() => null)
    if (comparison === null) compareAt = 0
    else compareAt = performance.now() + (comparison.bytes - before > BUSY_BYTES ? BUSY_COMPARE_MS : COMPARE_MS)
  }

  while (!signal.aborted) {
    bell.hush()
    ends.clear()
    const all = await processes.list()
    const processNamed = (name: string): Process | undefined => all.find((process) => process.name === name)
    for (const process of all) if (mayAnswer(process.state) && !traced.has(process.url)) void follow(process)
    const known = await roster.refresh(mayAnswer(processNamed('ref')?.state))
    const answers = await Promise.all(
      known.servers.map(async (listed) => {
        const before = servers.find(({ rank }) => rank === listed.rank)
        const name = `server-${listed.rank}`
        const process = processNamed(name)
        const peer = listed.peer ?? (await askForPeerPort(process, processes.token))
        return readServer({ ...listed, peer }, process?.state, before, endOf(name).signal)
      }),
    )
    servers = nameSurvivors(answers, known, servers)
    if (signal.aborted) return
    if (performance.now() >= compareAt) void compare(known.servers)
    const shown = all.map(({ url: _, ...process }) => process)
    listener.status({
      at: Date.now(),
      refAway: roster.isRefAway,
      view: known.view,
      servers,
      processes: shown,
      comparison,
    })
    await bell.wait(ROUND_MS)
  }
}

const hasFiles = (state: LiveState): boolean => state !== 'down' && state !== 'unreachable' && !isStarting(state)

/** ref forgets the address of a server that it does not hear, although that server may still answer the console. */
async function askForPeerPort(server: Process | undefined, token: string): Promise<string | null> {
  if (server === undefined || !mayAnswer(server.state)) return null
  const [found] = await askWhereabouts([server.url], ANSWER_MS, token)
  return found?.endpoint.peer ?? null
}

/** @param ended aborted if the server may have died since `health` was read */
async function readServer(
  { rank, alive, peer }: Roster['servers'][number],
  health: Process['state'] | undefined,
  before: LiveServer | undefined,
  ended: AbortSignal,
): Promise<LiveServer> {
  const isDown = health === undefined ? !alive : health === 'down'
  if (!isDown && mayAnswer(health) && peer !== null) {
    const answer = await Promise.race([askServerStatus(at(peer, ANSWER_MS)), aborted(ended)])
    // The next round begins at once, and finds out what has happened.
    if (answer === null && ended.aborted && before !== undefined) return before
    if (answer !== null) {
      const { position, digest, time, changes, stalledMs = 0, diskFull, diskFullInMs } = answer
      const disk = diskFull ? { diskFull } : diskFullInMs !== undefined && { diskFullInMs }
      const troubles = { ...(changes.length > 0 && { changes }), ...(stalledMs > 0 && { stalledMs }) }
      return { rank, state: liveStateOf(answer), position, digest, time, ...troubles, ...disk }
    }
  }
  const { position = null, digest = null, time = null } = before ?? {}
  return { position, digest, time, rank, state: isDown ? 'down' : 'unreachable' }
}

/** A server that is cut off never learns that the others have left it out, so it still calls itself `installed`. */
function liveStateOf({ state, hearsQuorum, diskExhausted }: ServerStatus): LiveState {
  if (diskExhausted) return 'full'
  return state === 'installed' && hearsQuorum === false ? 'cut-off' : state
}

/** Reads a process's trace until it ends. @returns whether the process served one */
async function readTrace(
  url: string,
  token: string,
  onBatch: (batch: string) => void,
  signal: AbortSignal,
): Promise<boolean> {
  const reading = endedBy(signal)
  const silence = setTimeout(() => reading.abort(), SILENT_TRACE_MS)
  let wasOpen = false
  try {
    const response = await httpGet(`${url}/trace`, reading.signal, token)
    wasOpen = response.statusCode === 200
    if (!wasOpen) return false
    for await (const batch of createInterface({ input: response })) {
      silence.refresh()
      onBatch(batch)
    }
  } catch {
    // The process has died, or nobody watches any more.
  } finally {
    clearTimeout(silence)
    reading.abort()
  }
  return wasOpen
}
