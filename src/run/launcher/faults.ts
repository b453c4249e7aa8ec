/** Carries out the faults that the console's Lab asks for. */
import { createFaultList } from '../../platform/lab/fault-list.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { actsOf, type Fault, type LabRequest } from '../../protocol/faults.ts'
import type { Child } from './child.ts'

export type Faults = {
  take(request: LabRequest): void
  /** Call this when a process has been started. A server's faults outlast its restart. */
  started(name: string): void
  heal(): void
  /** Heals what would keep a server from stopping cleanly. A killed server stays dead. */
  stop(): void
}

export function createFaults(childNamed: (name: string) => Child | undefined, logger: Logger): Faults {
  const childOf = ({ server }: Fault): Child | undefined => childNamed(`server-${server}`)
  const apply = (fault: Fault): void => {
    const child = childOf(fault)
    if (fault.kind === 'kill') return child?.keepDead(all().includes(fault))
    if (fault.kind === 'pause') return child?.signal(all().includes(fault) ? 'SIGSTOP' : 'SIGCONT')
    child?.send(actsOf(all().filter(({ server }) => server === fault.server)))
  }
  const tellConsole = (isAnswer: boolean): void => {
    const pausedPids = all().flatMap((fault) => (fault.kind === 'pause' ? (childOf(fault)?.pid() ?? []) : []))
    childNamed('console')?.send({ lab: 'faults', faults: all(), isAnswer, pausedPids })
  }
  const { all, begin, heal, forget } = createFaultList(logger, apply, () => tellConsole(false))

  return {
    heal,
    stop() {
      all()
        .filter(({ kind }) => kind === 'kill')
        .forEach(forget)
      heal()
    },
    take(request) {
      if (request.lab === 'heal') heal()
      else begin(request.order)
      tellConsole(true)
    },
    started(name) {
      const own = all().filter((fault) => childOf(fault)?.plan.name === name)
      own.forEach(apply)
      if (own.length > 0) tellConsole(false)
    },
  }
}
