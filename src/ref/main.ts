/** ref's process. */
import { runRole } from '../platform/process/role.ts'
import { startRef } from './start.ts'

runRole('ref', startRef)
