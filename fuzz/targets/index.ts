/** All targets. A new decoder gets one in the file where it belongs. */
import type { Targets } from '../target.ts'
import { AMQP } from './amqp.ts'
import { CONNECTIONS } from './connections.ts'
import { FILES } from './files.ts'
import { MESSAGES } from './messages.ts'
import { PAYLOADS } from './payloads.ts'
import { REQUESTS } from './requests.ts'
import { SERVED } from './served.ts'

export const TARGETS: Targets = {
  ...CONNECTIONS,
  ...REQUESTS,
  ...SERVED,
  ...PAYLOADS,
  ...MESSAGES,
  ...FILES,
  ...AMQP,
}
