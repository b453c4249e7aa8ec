/** The broker's process. */
import { runRole } from '../platform/process/role.ts'
import { startBroker } from './broker.ts'

/**
 * The time allowed for outstanding replies. When a whole cluster stops, its servers have answered and stopped before
 * the broker.
 */
const GRACE_MS = 800

runRole('broker', async (context) => {
  const { onStop, setHealth, setClock } = context
  const broker = await startBroker(context, (workers) => setHealth(workers > 0, { workers }))
  setClock(() => broker.clock)
  onStop(() => broker.stop(GRACE_MS))
})
