/** The two ways in which the console has servers broken. */
import { createFaultList } from '../../platform/lab/fault-list.ts'
import type { Orders } from '../../platform/lab/orders.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { Fault, FaultOrder, LabNotice, LabRequest } from '../../protocol/faults.ts'

export type Breaker = {
  faults(): readonly Fault[]
  /** Both resolve when the order is on its way to the servers. */
  break(order: FaultOrder): Promise<void>
  heal(): Promise<void>
}

/** Without a launcher, the servers read their orders themselves. @throws if the orders cannot be written */
export function orderFaults(orders: Orders, logger: Logger): Breaker {
  const list = createFaultList(logger, () => orders.write(list.all()))
  // This heals the faults of a console that has died.
  orders.write([])
  return { faults: list.all, break: async (order) => list.begin(order), heal: async () => list.heal() }
}

/** The console's end of the IPC channel to the launcher, which carries out all faults. */
export function connectLauncher(): Breaker {
  let newest: LabNotice | undefined
  const waiting: (() => void)[] = []
  process.on('message', (notice: LabNotice) => {
    if (notice.lab !== 'faults') return
    newest = notice
    if (notice.isAnswer) waiting.shift()?.()
  })
  // If the launcher is killed, a paused server cannot notice it, and would keep its ports and its directory for ever.
  process.on('disconnect', () => newest?.pausedPids.forEach(resume))
  const ask = (request: LabRequest): Promise<void> =>
    new Promise((resolve) => {
      waiting.push(resolve)
      // Errors are ignored: if the launcher is gone, this process ends anyway.
      process.send!(request, undefined, undefined, () => {})
    })
  return {
    faults: () => newest?.faults ?? [],
    break: (order) => ask({ lab: 'break', order }),
    heal: () => ask({ lab: 'heal' }),
  }
}

function resume(pid: number): void {
  try {
    process.kill(pid, 'SIGCONT')
  } catch {
    // The process has already ended.
  }
}
