/**
 * Derives the types of all requests and replies from the definitions of the built-in services. The client library uses
 * them to type `client.call`. This file has only types, so importing it costs nothing at run time.
 */
import type { InputOf, Schema } from '../protocol/service.ts'
import type { Typed } from './define.ts'
import type { ALIASES, SERVICES, STORAGE_SERVICES } from './index.ts'
import type { QUEUE_SERVICES } from './queues/index.ts'
import type { listServed } from './served/services.ts'

type Flat<T> = { [K in keyof T]: T[K] }
type TypesOf<S> =
  S extends Typed<string, infer Sch extends Schema, infer Reply>
    ? { request: InputOf<Sch>; reply: Flat<Reply & { timestamp: number; clock: number }> }
    : never

/**
 * Service name → the type of its request, and of the reply's data when it succeeds. (A reply that reports an error has
 * `status: 'erro'`; see protocol/errors.ts.)
 */
export type ServiceTypes = {
  [S in
    | (typeof SERVICES | typeof QUEUE_SERVICES | typeof STORAGE_SERVICES)[number]
    | typeof listServed as S['name']]: TypesOf<S>
} & { [Alias in keyof typeof ALIASES]: TypesOf<(typeof ALIASES)[Alias]> }
