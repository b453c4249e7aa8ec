/** What the scheduler's tasks and the tools have in common. */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import type { ServerContext } from '../context.ts'
import type { Disks } from '../disk/disk.ts'
import type { Engine, ServerParts } from '../engine.ts'
import { ask, NO_CAUSE, Refused, UNCERTAIN } from '../own-request.ts'
import type { Server } from '../ref/mending.ts'
import type { RegistryFile } from '../registry.ts'
import type { Mutex } from './mutex.ts'

export type StorageHost = Pick<ServerParts, 'config' | 'app' | 'rank' | 'space'> & {
  context: ServerContext
  engine: Engine
  disks: Pick<Disks, 'verdict' | 'status'>
  registry: Pick<RegistryFile, 'purge'>
  others(): Server[]
  mutex: Mutex
  /** When a backup last asked for anything, by `performance.now()`; null once it has ended. */
  backup: { askedAt: number | null }
}

/** An engine answers within its own time limit, unless a snapshot installation has passed over the request. */
const MARGIN_MS = 2000

const NOT_CURRENT = refuse('unavailable', 'this server is not certain that it is up to date; try again', 'uncertain')

/** Makes a request to this server's engine. @throws {Refused} */
export async function request(
  { engine, config }: StorageHost,
  service: string,
  data: Data,
  id?: string,
): Promise<Data> {
  const answer = ask(engine, NO_CAUSE, service, data, id)
  if (await isDoneWithin(answer, config.requestTimeoutMs + MARGIN_MS)) return answer
  throw new Refused(refuse('timeout', 'the request was not ordered in time; try again'))
}

/** Waits until the state has everything that was answered before now. Any read does that. @throws {Refused} */
export async function catchUp(host: StorageHost): Promise<void> {
  await request(host, 'users', { limit: 1 }).catch((error) => {
    throw error instanceof Refused && error.refusal === UNCERTAIN ? new Refused(NOT_CURRENT) : error
  })
}
