/** The console's process. */
import { runRole } from '../platform/process/role.ts'
import { startConsole } from './start.ts'

runRole('console', startConsole)
