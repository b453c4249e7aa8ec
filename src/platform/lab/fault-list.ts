/** The Lab's faults that are in effect. Each one leaves the list when its time is up. */
import type { Fault, FaultOrder } from '../../protocol/faults.ts'
import type { Logger } from '../logger/logger.ts'

export type FaultList = {
  all(): Fault[]
  begin(order: FaultOrder): void
  heal(): void
  /** Takes a fault out of the list without healing it. */
  forget(fault: Fault): void
}

/**
 * @param apply makes a fault take effect that has just been added or removed
 * @param onExpiry called after a fault has healed by itself
 */
export function createFaultList(logger: Logger, apply: (fault: Fault) => void, onExpiry = (): void => {}): FaultList {
  const timers = new Map<Fault, NodeJS.Timeout>()
  const all = (): Fault[] => [...timers.keys()]
  const forget = (fault: Fault): void => {
    clearTimeout(timers.get(fault))
    timers.delete(fault)
  }
  const end = (fault: Fault): void => {
    forget(fault)
    logger.tell('info', 'fault healed', { fault: fault.kind, server: fault.server })
    apply(fault)
  }
  const begin = ({ kind, servers, seconds, ms }: FaultOrder): void => {
    for (const server of servers) {
      const earlier = all().find((fault) => fault.server === server && fault.kind === kind)
      if (earlier !== undefined) forget(earlier)
      const fault: Fault = { kind, server, seconds, ms, until: Date.now() + seconds * 1000 }
      const expire = (): void => {
        end(fault)
        onExpiry()
      }
      timers.set(fault, setTimeout(expire, seconds * 1000))
      logger.tell('info', 'fault begins', { fault: kind, server, seconds, ms })
      apply(fault)
    }
  }
  return { all, begin, forget, heal: () => all().forEach(end) }
}
