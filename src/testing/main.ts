/**
 * The process of a temporary cluster: ref, broker, proxy and one server. Four processes would take too long to load
 * their modules. Its parent (cluster/temporary/cluster.ts) names the folder in DATA_DIR, and runs it there.
 */
import { removeFolder } from '../cluster/temporary/folder.ts'
import { VARIABLE_NAMES } from '../platform/config/config.ts'
import { runRole } from '../platform/process/role.ts'
import { startRoles } from './roles.ts'

const folder = process.env.DATA_DIR
if (folder === undefined || process.send === undefined) throw new Error('only startCluster() may run this program')
// Only the parent's end makes this necessary. Otherwise the parent removes the folder.
process.on('exit', () => removeFolder(folder))

for (const name of [...VARIABLE_NAMES, 'COMPOSE_DATA_DIR']) delete process.env[name]
Object.assign(process.env, {
  DATA_DIR: folder,
  REPLICAS: '1',
  SERVER_NAME: 'server-1',
  PEER_PORT: '0',
  HEALTH_PORT: '0',
  LOG_LEVEL: 'warn',
  LOG_FORMAT: 'json',
})

runRole('server', async (context) => {
  // Errors are ignored: if the parent is gone, this process ends anyway.
  process.send!(await startRoles(context), undefined, undefined, () => {})
})
