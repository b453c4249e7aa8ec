/** What Compasso's own services can do beyond the contract of service.ts, which is all that plug-ins have. */
import type { Data } from './envelope.ts'
import type { ErrorCode, Refusal } from './errors.ts'
import type { Origin } from './replica.ts'
import type { Answer, AppliedEvent, OutputOf, ReadService, Schema, Typed, WriteService } from './service.ts'

/** The id of a request, and the time on which the servers agree, in ms since 1970. */
export type Occasion = { id: string; now: number }

/**
 * An event that has an effect only if the event of its request has one (core/writes/chains.ts). `service` decides what
 * subscribers get; by default it is that of the request.
 */
export type FollowUp = { log: string; body: Data; service?: WriteService<unknown> }

/**
 * With `data`, the request is answered without an event, once the state is recent enough. Nothing records that answer,
 * so another copy of the request may still take effect.
 */
export type OwnPrepared = { body: Data; followUps?: readonly FollowUp[] } | { data: Data } | { refusal: Refusal }

/** An event with its position and its maker. */
export type PlacedEvent = AppliedEvent & { n: number; origin: Origin }

export const positionOf = (event: AppliedEvent<unknown>): number => (event as PlacedEvent).n

type Ordered<Request, State, Reply> = {
  prepare(request: Request, state: State, occasion: Occasion): OwnPrepared
  apply?(event: PlacedEvent, state: State): ErrorCode | null
  describe?(code: ErrorCode, request: Request): string
  /** The reply to a request whose event had its effect at position `n`. The state may be that of a later position. */
  reply?(n: number, request: Request, state: State): Reply
}

type Reading<Request, State, Reply> = {
  read(request: Request, state: State, now: number): { data: Reply } | { refusal: Refusal }
}

/** `since` is the level of rules that has added the service. Until that is in force, the service is `unavailable`. */
type Named<Name, S> = { name: Name; summary: string; schema: S; since?: number }

const OK = { status: 'OK' } as const

/** Defines an `ordered` service. Without `reply`, a successful reply has only the status `OK`. */
export function orderedService<const Name extends string, S extends Schema, State, Reply extends Data = typeof OK>(
  service: Named<Name, S> &
    Pick<WriteService<State>, 'log' | 'actor' | 'publication'> &
    Ordered<OutputOf<S>, State, Reply>,
): WriteService<State> & Typed<Name, S, Reply> {
  return { ack: 'ordered', success: OK, ...service } as unknown as WriteService<State> & Typed<Name, S, Reply>
}

/** Defines a read that depends on the time. */
export function timedRead<const Name extends string, S extends Schema, State, Reply extends Data>(
  service: Named<Name, S> & Pick<ReadService<State>, 'largeReplies'> & Reading<OutputOf<S>, State, Reply>,
): ReadService<State> & Typed<Name, S, Reply & { stale?: boolean }> {
  return { ack: 'read', ...service } as unknown as ReadService<State> & Typed<Name, S, Reply & { stale?: boolean }>
}

type AnyWrite = Ordered<Data, unknown, Data>

export const prepareWrite = (
  service: WriteService<unknown>,
  request: Data,
  state: unknown,
  at: Occasion,
): OwnPrepared => (service as AnyWrite).prepare(request, state, at)

/** The function that makes a service's successful reply; undefined if that reply is constant. */
export const replyMaker = (service: WriteService<unknown>): AnyWrite['reply'] => (service as AnyWrite).reply

export const runRead = (
  service: ReadService<unknown>,
  request: Data,
  state: unknown,
  now: number,
): Answer | { refusal: Refusal } => (service as Reading<Data, unknown, Data>).read(request, state, now)
