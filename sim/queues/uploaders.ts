/**
 * Lets every caller send some of its payloads and results in tiny pieces while the faults last. A sender may give up
 * half-way, make a mistake, or race its own commit. After a refusal it begins again, as the libraries do.
 */
import type { Data } from '../../src/protocol/envelope.ts'
import type { State } from '../../src/services/index.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import type { Caller, Callers } from './callers.ts'
import { contentOf } from './uploads.ts'

const CHANCES = { large: 0.35, olderWorker: 0.2, mishap: 0.3 }
const MISHAPS = ['left', 'abandoned', 'raced', 'committed twice', 'incomplete', 'of another key'] as const
const IDLE_MS = 1500
const RACE_MS = 8

type Request = [service: string, data: Data]
/** `owner` has the fields for `upload:begin`. */
type Value = { holder: Data; field: 'payload' | 'result'; owner: Data }

function valuesIn(service: string, data: Data): Value[] {
  const { channel, user, queue, lease } = data
  const payloads = (holders: unknown, owner: Data): Value[] =>
    (holders as Data[]).map((holder) => ({
      holder,
      field: 'payload',
      owner: { channel: holder.channel, key: holder.key, ...owner },
    }))
  if (service === 'publish' || service === 'enqueue') return payloads(data.jobs ?? [data], { channel, user })
  if (service === 'step:add') return payloads(data.jobs, { channel: data.to, queue, job: data.n, lease })
  if (service !== 'queue.finish') return []
  const resultOf = (holder: Data): Value => ({ holder, field: 'result', owner: { queue, job: holder.n, lease } })
  return [...((data.done ?? []) as Data[]).map(resultOf), ...payloads(data.send ?? [], {})]
}

/** @param group tells these callers from the others of the run */
export function withUploads({ world, servers }: Cluster, callers: Callers, group: string): Callers {
  const { random, schedule, weather } = world
  if (!weather.large) return callers
  const happens = (what: keyof typeof CHANCES): boolean => world.raging && random.chance(CHANCES[what])
  const newestState = (): State | undefined =>
    servers.flatMap(({ replica }) => replica ?? []).sort((a, b) => b.position - a.position)[0]?.state as State
  const openUploads = (): string[] =>
    [...(newestState()?.queues.uploads.open.keys() ?? [])].filter((name) => name.startsWith(group))
  const sendAside = (request: Request): void => {
    const other = callers.open(`${group}-rival`)
    other.call(...request, other.close)
  }
  let count = 0

  /** Stands in for server/queues/uploads/idle-uploads.ts. */
  const endIdle = (earlier: readonly string[]): void => {
    const open = openUploads()
    for (const upload of open) if (earlier.includes(upload)) sendAside(['upload:end', { upload }])
    schedule.after(IDLE_MS, () => endIdle(open.filter((upload) => !earlier.includes(upload))))
  }
  endIdle([])

  /** Replaces the value with `large`. @returns the requests that store it */
  const uploadOf = ({ holder, field, owner }: Value): Request[] => {
    const upload = `${group}-${String(++count).padStart(12, '0')}`
    const content = contentOf(upload)
    holder.large = { upload, preview: String((holder[field] as Data).of ?? holder[field]) }
    delete holder[field]
    const pieces = content.map((data, index): Request => ['upload:piece', { upload, index, data }])
    if (random.chance(0.5)) pieces.reverse()
    return [['upload:begin', { upload, as: 'bytes', bytes: Buffer.concat(content).length, ...owner }], ...pieces]
  }

  const send = (caller: Caller, service: string, plain: Data, then: (reply: Data) => void): void => {
    if (service === 'queue.take') return caller.call(service, { ...plain, large: !happens('olderWorker') }, then)
    const data = structuredClone(plain)
    const values = valuesIn(service, data).filter(({ holder, field }) => field in holder && happens('large'))
    if (values.length === 0 || newestState() == null) return caller.call(service, plain, then)
    const requests = values.slice(-2).flatMap(uploadOf)
    const [, begin] = requests[0]!
    const end: Request = ['upload:end', { upload: begin.upload }]
    const mishap = happens('mishap') ? random.pick(MISHAPS) : null
    if (mishap !== null) countFault(world, `upload ${mishap}`)
    if (mishap === 'incomplete' || mishap === 'left') requests.pop()
    if (mishap === 'abandoned') requests.splice(random.between(1, requests.length), 0, end)
    if (mishap === 'of another key') begin.key = 'another'
    const again = (): void => send(caller, service, plain, then)
    const commit = (): void => {
      const rival = mishap === 'raced' ? end : mishap === 'committed twice' ? ([service, data] as Request) : null
      if (rival !== null) caller.after(random.between(0, RACE_MS), () => sendAside(rival))
      caller.after(rival === null ? 0 : RACE_MS / 2, () =>
        caller.call(service, data, (reply) => {
          // A rival may have stored the value, and each text of a run is in one message.
          const mayRepeat = mishap !== 'committed twice' && (reply.code === 'expired' || reply.code === 'bad_request')
          if (mayRepeat) again()
          else then(reply)
        }),
      )
    }
    const next = ({ code }: Data): void => {
      if (code !== undefined) again()
      else if (requests.length > 0) caller.call(...requests.shift()!, next)
      else if (mishap === 'left') again()
      else commit()
    }
    next({})
  }

  return {
    ...callers,
    get busy() {
      return callers.busy + openUploads().length
    },
    open(role) {
      const caller = callers.open(role)
      return {
        ...caller,
        get isOpen() {
          return caller.isOpen
        },
        call: (service, data, then) => send(caller, service, data, then),
      }
    },
  }
}
