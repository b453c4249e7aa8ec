/**
 * Runs a temporary cluster, whose roles share one child process (src/run/testing/main.ts). Whichever of the two
 * processes outlives the other removes the folder.
 */
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { nodeProblem } from '../../../platform/base/oldest-node.ts'
import { follow, launch } from '../launch.ts'
import { removeFolder } from './folder.ts'

/** The only message of the child, which sends it when the cluster is ready. */
export type Addresses = { broker: string; proxy: string; listener?: string }

/** Tells the child to start a listener. */
export const LISTENER_VARIABLE = 'COMPASSO_TEMPORARY_LISTENER'

export type Temporary = {
  /** Resolves when the cluster is ready; with null if it ends before. */
  ready: Promise<Addresses | null>
  /** Resolves when process and folder are gone: with null after `stop`, otherwise with what went wrong. */
  ended: Promise<string | null>
  stop(): void
  /** Lets this process end while the cluster runs. */
  unref(): void
}

const NAME = 'temporary-cluster'
const READY_LIMIT_MS = 60_000
/** The number of the child's last lines that a failure quotes. */
const LAST_LINES = 20
const NOT_STARTED = 'the temporary cluster could not start'

function notStarted(why: string): Temporary {
  return { ready: Promise.resolve(null), ended: Promise.resolve(`${NOT_STARTED}: ${why}`), stop() {}, unref() {} }
}

export function launchTemporary(hasListener = false): Temporary {
  const problem = nodeProblem()
  if (problem !== null) return notStarted(problem)
  let folder: string
  try {
    folder = mkdtempSync(join(resolve(tmpdir()), 'compasso-temporary-'))
  } catch (error) {
    const why = `no folder can be made in ${tmpdir()} (${(error as NodeJS.ErrnoException).code}); TMPDIR sets another`
    return notStarted(why)
  }
  // The loaders and debuggers in NODE_OPTIONS are meant for the tests.
  const env = {
    ...process.env,
    NODE_OPTIONS: undefined,
    DATA_DIR: folder,
    [LISTENER_VARIABLE]: hasListener ? '1' : '0',
  }
  const child = launch('testing', NAME, { env, cwd: folder })
  const lines: string[] = []
  const keep = (_: string, line: string): void => {
    if (lines.push(line) > LAST_LINES) lines.shift()
  }
  const startFailure = follow(NAME, child, { record: keep, text: keep })
  let state: 'starting' | 'late' | 'ready' | 'stopped' = 'starting'
  // Nothing needs to be saved, so SIGKILL is the quickest way, and one that cannot hang.
  const kill = (as: 'late' | 'stopped'): void => {
    if (state === 'stopped') return
    state = as
    setRef(child, 'ref')
    child.kill('SIGKILL')
  }
  const limit = setTimeout(kill, READY_LIMIT_MS, 'late')
  const explain = (code: number | null, signal: string | null): string => {
    const exit = signal === null ? `its process ended with code ${code}` : `its process got ${signal}`
    const why = state === 'late' ? `it was not ready within ${READY_LIMIT_MS / 1000} s` : (startFailure() ?? exit)
    const what = state === 'ready' ? 'the temporary cluster has ended' : NOT_STARTED
    return [`${what}: ${why}`, ...lines.filter((line) => line !== why)].join('\n')
  }
  const ended = new Promise<string | null>((done) => {
    child.once('close', (code, signal) => {
      clearTimeout(limit)
      done(removeFolder(folder) ?? (state === 'stopped' ? null : explain(code, signal)))
    })
  })
  const ready = new Promise<Addresses | null>((done) => {
    child.once('message', (addresses: Addresses) => {
      if (state !== 'starting') return
      state = 'ready'
      clearTimeout(limit)
      done(addresses)
    })
    child.once('close', () => done(null))
  })
  return { ready, ended, stop: () => kill('stopped'), unref: () => setRef(child, 'unref') }
}

function setRef(child: ChildProcess, how: 'ref' | 'unref'): void {
  for (const handle of [child, child.channel, child.stdout as Socket, child.stderr as Socket]) handle?.[how]()
}
