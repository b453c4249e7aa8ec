/** Carries out the faults that the console's Lab asks for, and heals each of them when its time is up. */
import type { Logger } from '../platform/process/logger.ts'
import type { Fault, FaultKind, FaultOrder, LabRequest } from '../protocol/faults.ts'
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
  const timers = new Map<Fault, NodeJS.Timeout>()
  const all = (): Fault[] => [...timers.keys()]
  const find = (server: number, kind: FaultKind): Fault | undefined =>
    all().find((fault) => fault.server === server && fault.kind === kind)
  const childOf = ({ server }: Fault): Child | undefined => childNamed(`server-${server}`)

  /** Makes a fault that has just been added or removed take effect. */
  const apply = (fault: Fault): void => {
    const { kind, server } = fault
    const child = childOf(fault)
    if (kind === 'kill') return child?.keepDead(timers.has(fault))
    if (kind === 'pause') return child?.signal(timers.has(fault) ? 'SIGSTOP' : 'SIGCONT')
    child?.send({
      lab: 'act',
      isCut: find(server, 'cut') !== undefined,
      delayMs: find(server, 'delay')?.ms ?? 0,
      clockMs: find(server, 'clock')?.ms ?? 0,
      isDiskFull: find(server, 'disk') !== undefined,
    })
  }
  const tellConsole = (isAnswer: boolean): void => {
    const pausedPids = all().flatMap((fault) => (fault.kind === 'pause' ? (childOf(fault)?.pid() ?? []) : []))
    childNamed('console')?.send({ lab: 'faults', faults: all(), isAnswer, pausedPids })
  }
  const forget = (fault: Fault): void => {
    clearTimeout(timers.get(fault))
    timers.delete(fault)
  }
  const end = (fault: Fault): void => {
    forget(fault)
    logger.info({ fault: fault.kind, server: fault.server }, 'fault healed')
    apply(fault)
  }
  const begin = ({ kind, seconds, ms }: FaultOrder, server: number): void => {
    const earlier = find(server, kind)
    if (earlier !== undefined) forget(earlier)
    const fault: Fault = { kind, server, seconds, ms, until: Date.now() + seconds * 1000 }
    const expire = (): void => {
      end(fault)
      tellConsole(false)
    }
    timers.set(fault, setTimeout(expire, seconds * 1000))
    logger.info({ fault: kind, server, seconds, ms }, 'fault begins')
    apply(fault)
  }
  const heal = (): void => all().forEach(end)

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
      else for (const server of request.order.servers) begin(request.order, server)
      tellConsole(true)
    },
    started(name) {
      const own = all().filter((fault) => childOf(fault)?.plan.name === name)
      own.forEach(apply)
      if (own.length > 0) tellConsole(false)
    },
  }
}
