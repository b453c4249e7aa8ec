/** Reads metrics and log records from the health ports of all processes. */
import type { Readings } from '../../platform/metrics/measure.ts'
import { getJson } from '../../platform/net/http.ts'
import { isMap } from '../../protocol/envelope.ts'
import type { Process, Processes } from '../watch/processes.ts'

const LIMIT_MS = 4000
/** A silent process is asked too, but briefly: it may only be slow, and under overload its figures matter most. */
const SILENT_LIMIT_MS = 1500

/** The readings of a process that did not answer have only `up`. */
export type Measured = Pick<Process, 'name' | 'role' | 'state'> & { readings: Readings }

/** @returns the process's answer, or null if it gives none */
export async function readFrom({ url, state }: Process, path: string, token?: string): Promise<unknown> {
  if (state === 'down') return null
  return getJson(`${url}${path}`, state === 'silent' ? SILENT_LIMIT_MS : LIMIT_MS, token).catch(() => null)
}

/** @param path that of a scrape adds the metrics of job queues, which may be thousands */
export async function gatherMetrics(processes: Processes, path = '/metrics.json'): Promise<Measured[]> {
  const read = async (process: Process): Promise<Measured> => {
    const answer = await readFrom(process, path, processes.token)
    return { ...process, readings: isMap(answer) ? { ...answer, up: 1 } : { up: 0 } }
  }
  return withRoster(withRef(await Promise.all((await processes.list()).map(read))))
}

/** A console that has started while ref was away has never seen it. The servers say that it is missing. */
function withRef(all: Measured[]): Measured[] {
  const said = all.flatMap(({ readings }) => readings.ref_away ?? [])
  if (said.length === 0 || said.includes(0) || all.some(({ role }) => role === 'ref')) return all
  return [{ name: 'ref', role: 'ref', state: 'down', readings: { up: 0 } }, ...all]
}

/** ref knows which servers should run. This adds those that the console has never seen, and drops forgotten ones. */
function withRoster(all: Measured[]): Measured[] {
  const expected = all.find(({ role }) => role === 'ref')?.readings.member
  if (expected === undefined) return all
  const unseen = Object.keys(expected).filter((name) => !all.some((process) => process.name === name))
  return [
    ...all.filter(({ name, role, state }) => role !== 'server' || state !== 'down' || name in expected),
    ...unseen.map((name): Measured => ({ name, role: 'server', state: 'silent', readings: { up: 0 } })),
  ]
}

/**
 * Stands in for the processes that have never answered, so that an alert can miss them. Each is named after its address.
 * Its role is known only if the host is named after one, as the services of Docker Compose are.
 */
export const unseenOf = (processes: Processes): Measured[] =>
  processes.unseen().map((address) => ({
    name: address,
    role: /^(ref|broker|proxy|server|amqp|listener|client)(?![a-z])/.exec(address)?.[1] ?? 'unknown',
    state: 'down',
    readings: { up: 0 },
  }))
