/**
 * Chooses the address for a URL with a host name. The library would look the name up in its one thread for all sockets,
 * so no publication would pass while DNS is slow to answer for a lost host.
 */
import { ipv4Of, mayMove, RECHECK_MS } from '../names.ts'

const TCP = /^tcp:\/\/([\w.-]+):(\d+)$/

export const hasName = (url: string): boolean => TCP.test(url) && mayMove(TCP.exec(url)![1]!)

export type Named = {
  /** What to connect to; null until the name has had an address. */
  readonly target: string | null
  /** Call this when the connection to `target` has failed or ended. */
  onFailed(): void
  stop(): void
}

export type NamedOptions = {
  pauseMs: number
  /** Whether even an open connection is given up when the name no longer has its address. */
  followsMoves: boolean
  isConnected(target: string): boolean
  isClosed(): boolean
  onChange(): void
}

export function followName(
  url: string,
  { pauseMs, followsMoves, isConnected, isClosed, onChange }: NamedOptions,
): Named {
  const [, host, port] = TCP.exec(url) ?? []
  if (host === undefined || !mayMove(host)) return { target: url, onFailed() {}, stop() {} }
  let target: string | null = null
  let hasFailed = false
  let isStopped = false
  let timer: NodeJS.Timeout | undefined
  const plan = (ms: number): void => {
    clearTimeout(timer)
    timer = setTimeout(look, ms).unref()
  }
  const look = async (): Promise<void> => {
    if (isStopped || isClosed()) return
    const found = (await ipv4Of(host)).map((address) => `tcp://${address}:${port}`)
    if (isStopped || isClosed()) return
    const index = found.indexOf(target ?? '')
    const changes = isConnected(target ?? '') ? followsMoves && index < 0 : hasFailed || index < 0
    if (changes && found.length > 0) target = found[(index + 1) % found.length]!
    hasFailed = false
    onChange()
    if (target === null) plan(pauseMs)
    else if (followsMoves) plan(RECHECK_MS)
  }
  void look()
  return {
    get target() {
      return target
    },
    onFailed() {
      if (!hasFailed) plan(pauseMs)
      hasFailed = true
    },
    stop() {
      isStopped = true
    },
  }
}
