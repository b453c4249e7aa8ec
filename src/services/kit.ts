/**
 * The kit: the object that a plug-in receives to define its services, so that it need not import Compasso or zod. A
 * plug-in is a user's file that adds services to the servers. The kit's types are public, and offer only a part of what
 * built-in services can do (protocol/service.ts). guard.ts turns a plug-in's service into a full one.
 */

import { z } from 'zod'
import type { Data } from '../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../protocol/errors.ts'
import type { Needs } from '../protocol/rights.ts'
import type { Answer, OutputOf, ReadService, Refused, StatelessService, WriteService } from '../protocol/service.ts'
import { type BodyOf, type ReadReply, type RequestSchema, statelessService, type Typed } from './define.ts'
import { name, number, page, pageOf, text, whole } from './schema.ts'

type Read<Request, State, A> = Pick<ReadService<State>, 'summary' | 'actor' | 'largeReplies'> & {
  needs?(request: Request): Needs | null
  read(request: Request, state: State): A
}

type Write<Request, State, P> = Pick<WriteService<State>, 'summary' | 'ack' | 'log' | 'actor'> & {
  needs?(request: Request): Needs | null
  prepare(request: Request, state: State): P
  apply?(event: { time: number; clock: number; body: BodyOf<P> }, state: State): ErrorCode | null
  describe?(code: ErrorCode, request: Request): string
  publication?: { topic(body: BodyOf<P>): string; map(body: BodyOf<P>): Data }
}

type PluginPrepared = { body: Data } | Refused
type PluginRead<State> = Read<Data, State, Answer | Refused> & Pick<ReadService<State>, 'name' | 'schema' | 'ack'>
export type PluginWrite<State> = Write<Data, State, PluginPrepared> &
  Pick<WriteService<State>, 'name' | 'schema' | 'success'>
export type PluginService = StatelessService | PluginRead<unknown> | PluginWrite<unknown>

const readService = <const Name extends string, S extends RequestSchema, State, A extends Answer | Refused>(
  service: Read<OutputOf<S>, State, A> & { name: Name; schema: S },
): PluginRead<State> & Typed<Name, S, ReadReply<A>> => ({ ack: 'read', ...service })

const writeService = <
  const Name extends string,
  S extends RequestSchema,
  State,
  P extends PluginPrepared,
  const Reply extends Data,
>(
  service: Write<OutputOf<S>, State, P> & { name: Name; schema: S; success: Reply },
): PluginWrite<State> & Typed<Name, S, Reply> => service

export const KIT = {
  /** The three ways to define a service. */
  statelessService,
  readService,
  writeService,
  /** For the schemas of requests: zod, and the building blocks of Compasso's own schemas. */
  z,
  name,
  text,
  number,
  whole,
  page,
  pageOf,
  /** `refuse` makes a refusal. `quote` makes text from outside safe to show in it. */
  refuse,
  quote,
} as const

export type Kit = typeof KIT
