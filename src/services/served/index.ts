/**
 * The module `served`: the register of the RPC services that users' own worker programs offer. The broker passes calls
 * to those workers. The servers only record each name with its summary and schema, so that clients can list them.
 */
import { forgetServed } from './forget.ts'
import { serve } from './serve.ts'
import { listServed } from './services.ts'

/** @internal */
export const SERVED = { name: 'workers by name', services: [serve, listServed, forgetServed] }
