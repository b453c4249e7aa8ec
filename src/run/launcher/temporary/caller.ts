/**
 * Notices the end of the program that ran this command, also without an IPC channel: the system then gives its children
 * another parent. `npx` and `npm start` outlive their caller, so the caller is the first process above them.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

const IS_LINUX = process.platform === 'linux'
/** Without /proc, each look at npm starts a process. */
const LOOK_MS = IS_LINUX ? 200 : 1000
const NPM = /^npm( |$)/
const SHELL = /^\S*sh -c /

type Entry = { pid: number; parent: number; command: string }

export function onCallerGone(listener: () => void): void {
  const parent = process.ppid
  const between = npmFrom(parent)
  const timer = setInterval(() => {
    if (process.ppid === parent && between.every((one) => lookUp(one.pid)?.parent === one.parent)) return
    clearInterval(timer)
    listener()
  }, LOOK_MS).unref()
}

/** The processes of npm from this one upwards, with the shells in which they run their commands. */
function npmFrom(pid: number): Entry[] {
  const entry = lookUp(pid)
  if (entry === null) return []
  if (NPM.test(entry.command)) return [entry, ...npmFrom(entry.parent)]
  const above = SHELL.test(entry.command) ? npmFrom(entry.parent) : []
  return above.length === 0 ? [] : [entry, ...above]
}

/** @returns null if there is no such process */
function lookUp(pid: number): Entry | null {
  try {
    if (IS_LINUX) {
      const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, 'latin1')
      const [, parent] = read('stat')
        .replace(/^.*\) /s, '')
        .split(' ')
      return { pid, parent: Number(parent), command: read('cmdline').replaceAll('\0', ' ') }
    }
    const words = ['-o', 'ppid=', '-o', 'args=', '-p', String(pid)]
    const [parent, ...command] = execFileSync('ps', words, { encoding: 'utf8', stdio: 'pipe' }).trim().split(/\s+/)
    return { pid, parent: Number(parent), command: command.join(' ') }
  } catch {
    return null
  }
}
