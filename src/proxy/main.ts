/** The proxy's process. */
import { runRole } from '../platform/process/role.ts'
import { startProxy } from './proxy.ts'

runRole('proxy', async (context) => {
  const { onStop, setHealth, setClock } = context
  const proxy = await startProxy(context)
  setClock(() => proxy.clock)
  onStop(() => proxy.stop())
  setHealth(true)
})
