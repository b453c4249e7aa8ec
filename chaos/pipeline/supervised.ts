/** A process that is started again whenever it has been killed. */
import type { ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import { endProcess } from '../../test/support/child.ts'

export type Supervised = {
  /** @returns false if the process was not running */
  signal(signal: NodeJS.Signals): boolean
  stop(): Promise<void>
}

const RESTART_MS = 300

/** @param onFailure called if the process ends by itself; it is then not started again */
export function supervise(name: string, start: () => ChildProcess, onFailure: (what: string) => void): Supervised {
  let child: ChildProcess
  let timer: NodeJS.Timeout | undefined
  let isStopped = false
  const run = (): void => {
    child = start()
    let lastLine = ''
    createInterface({ input: child.stderr! }).on('line', (line) => {
      lastLine = line
    })
    child.on('close', (code, signal) => {
      if (isStopped) return
      if (signal === 'SIGKILL') timer = setTimeout(run, RESTART_MS)
      else onFailure(`${name} ended by itself (${signal ?? code}): ${lastLine}`)
    })
  }
  run()
  return {
    signal: (signal) => child.kill(signal),
    stop() {
      isStopped = true
      clearTimeout(timer)
      return endProcess(child)
    },
  }
}
