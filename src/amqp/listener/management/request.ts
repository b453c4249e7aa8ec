/** What a route of the management API gets, and what it returns. */
import type { TlsFiles } from '../../../platform/config/tls.ts'
import type { Members } from '../../../protocol/members.ts'
import type { Common } from '../common.ts'
import type { Clients } from '../inspection/rows.ts'
import type { Vhosts } from '../vhosts.ts'
import type { Body } from './query.ts'
import type { Viewer } from './viewer.ts'

export type Request = {
  viewer: Viewer
  query: URLSearchParams
  /** It is empty for a read. */
  body: Buffer
  contentType: string
  /** The header `X-Reason`, which the client of a closed connection is told. */
  reason?: string | undefined
  vhosts: Vhosts
  common: Common
  clients: Clients
  /** The active listener's ports, by RabbitMQ's names for their protocols. */
  ports: ReadonlyMap<string, number | null>
  tls: TlsFiles | undefined
  /** Only the listener of a node knows them. */
  members: Members | undefined
  /** Aborted when the answer has been sent, or never will be. */
  ended: AbortSignal
  /** Counts rows that were made for this answer, and stay in memory until it is read. @throws {HttpError} */
  hold(rows: number): void
  /** Says how many bytes of messages the answer has in memory now. If all clients have too many, it is broken off. */
  holdBytes(bytes: number): void
}

export type Answer = { status: number; body: Body; headers?: Record<string, string> }

/** A body alone has the status 200. `names` are the parts of the path that its pattern leaves open. */
export type Route = (request: Request, ...names: string[]) => Body | Answer | Promise<Body | Answer>

export const NO_CONTENT: Answer = { status: 204, body: [] }

export const afterPut = (isNew: boolean): Answer => (isNew ? { status: 201, body: [] } : NO_CONTENT)
