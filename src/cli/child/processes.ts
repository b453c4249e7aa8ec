/**
 * Ends a command with the processes that it has started. These are its process group, and on Linux its whole session,
 * because programs such as `timeout` make groups of their own.
 */

import type { ChildProcess } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** The time between SIGTERM and SIGKILL. */
const KILL_MS = 2000
const LOOK_MS = 50

/** Resolves when all have ended, or have got SIGKILL. */
export async function endProcesses(child: ChildProcess): Promise<void> {
  if (process.platform === 'win32') return void child.kill()
  const session = child.pid!
  const until = performance.now() + KILL_MS
  send(session, 'SIGTERM')
  let groups = await groupsOf(session)
  for (const group of groups) if (group !== session) send(group, 'SIGTERM')
  while (groups.length > 0 && performance.now() < until) groups = await groupsOf(session)
  for (const group of new Set([session, ...groups])) send(group, 'SIGKILL')
}

/** @returns whether the group exists */
function send(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal)
  } catch {
    return false
  }
}

type Living = { group: number; session: number }

/** Commands that end together share each look at the processes. */
let nextLook: Promise<Living[] | null> | undefined

/** The living processes after a short pause; null without Linux's /proc. */
function look(): Promise<Living[] | null> {
  nextLook ??= sleep(LOOK_MS)
    .then(() => {
      nextLook = undefined
      return process.platform === 'linux' ? readdirSync('/proc').flatMap(readProcess) : null
    })
    .catch(() => null)
  return nextLook
}

/** The groups of a session that have a living process after a short pause. */
async function groupsOf(session: number): Promise<number[]> {
  const living = await look()
  if (!living?.length) return send(session, 0) ? [session] : []
  return [...new Set(living.filter((one) => one.session === session).map(({ group }) => group))]
}

function readProcess(name: string): Living[] {
  if (!/^\d/.test(name)) return []
  try {
    const stat = readFileSync(`/proc/${name}/stat`, 'latin1')
    const [state, , group, session] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return state === 'Z' ? [] : [{ group: Number(group), session: Number(session) }]
  } catch {
    // The process has ended meanwhile.
    return []
  }
}
