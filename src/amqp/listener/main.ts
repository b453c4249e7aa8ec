/** The process of the AMQP listener. */

import { runRole } from '../../platform/process/role.ts'
import { startListener } from './start.ts'

runRole('listener', startListener)
