/** The broker's process. */
import { runRole } from '../platform/process/role.ts'
import { startBroker } from './start.ts'

runRole('broker', startBroker)
