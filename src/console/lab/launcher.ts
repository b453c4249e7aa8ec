/** The console's end of the IPC channel to the launcher, which carries out all faults. */
import type { Fault, FaultOrder, LabNotice, LabRequest } from '../../protocol/faults.ts'

export type Launcher = {
  faults(): readonly Fault[]
  /** Both resolve when the launcher has acted. */
  break(order: FaultOrder): Promise<void>
  heal(): Promise<void>
}

export function connectLauncher(): Launcher {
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
