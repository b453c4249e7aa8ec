/** The types that users see. `types.ts` asks the compiler what is in them. */
import type * as library from '../../../src/client/client.ts'

export * as library from '../../../src/client/client.ts'
export * as testing from '../../../src/run/testing/testing.ts'
export type { Kit } from '../../../src/services/kit.ts'
export type Services = {
  [Name in library.ServiceName]: { request: library.RequestOf<Name>; reply: library.ReplyOf<Name> }
}
