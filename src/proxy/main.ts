/** The proxy's process. */
import { runRole } from '../platform/process/role.ts'
import { startProxy } from './start.ts'

runRole('proxy', startProxy)
