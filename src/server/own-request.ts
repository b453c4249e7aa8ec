/** Requests that a server makes to its own engine. */
import { randomUUID } from 'node:crypto'
import type { ClientRequest } from '../core/types.ts'
import type { Data } from '../protocol/envelope.ts'
import { type Refusal, refuse } from '../protocol/errors.ts'
import type { Answer, Batch } from './clients/replies.ts'
import type { Engine } from './engine.ts'

/** Ends the work on a request with this answer. */
export class Refused extends Error {
  readonly refusal: Refusal

  constructor(refusal: Refusal) {
    super(refusal.description)
    this.refusal = refusal
  }
}

export const UNCERTAIN = refuse(
  'unavailable',
  'this server is not certain who has which password; try again',
  'uncertain',
)

type Asked = Pick<Engine, 'onRequests'>
type Cause = Pick<ClientRequest, 'clock' | 'stamp' | 'scope'>

/** For a request that no client has caused. */
export const NO_CAUSE: Cause = { clock: 0, stamp: 0 }

/** @throws {Refused} if the request is refused, or answered from an old state */
export async function ask(
  engine: Asked,
  cause: Cause,
  service: string,
  data: Data,
  id: string = randomUUID(),
): Promise<Data> {
  const answered = await new Promise<Answer>((resolve) => {
    const batch: Batch = {
      requests: [{ service, id, data, clock: cause.clock, wrong: null }],
      isArray: false,
      answers: [null],
      missing: 1,
      found: 0,
      complete: ({ answers }) => resolve(answers[0]!),
      handBack: null,
      isGivenBack: false,
    }
    engine.onRequests([{ ...cause, replyTo: { batch, index: 0 }, service, id, data }])
  })
  if ('refusal' in answered) throw new Refused(answered.refusal)
  if (answered.stale === true) throw new Refused(UNCERTAIN)
  return 'data' in answered ? answered.data : {}
}

/** Waits until the state has everything that came before a request. Any read does that. @throws {Refused} */
export const catchUp = (engine: Asked, cause: Cause): Promise<unknown> => ask(engine, cause, 'users', { limit: 1 })
