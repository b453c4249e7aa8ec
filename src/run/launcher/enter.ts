/**
 * Notices when the user presses Enter. A job that reads its terminal from the background (`npm start &`, or Ctrl-Z and `bg`)
 * is stopped with SIGTTIN. So the launcher never waits for input: it looks for some now and then, and only in the foreground.
 */
import { execFileSync } from 'node:child_process'
import { constants, openSync, readFileSync, readSync } from 'node:fs'
import { isatty } from 'node:tty'

const IS_LINUX = process.platform === 'linux'
/** Without /proc, each look starts a process. */
const LOOK_MS = IS_LINUX ? 200 : 1000

/** @returns false if there is no terminal, or if the keys may be meant for another program, as in `npm start | less` */
export function onEnter(listener: () => void): boolean {
  if (!isatty(0) || !isatty(1)) return false
  let terminal: number
  try {
    terminal = openSync('/dev/tty', constants.O_RDONLY | constants.O_NONBLOCK)
  } catch {
    return false
  }
  const line = Buffer.alloc(4096)
  const hasLine = (): boolean => {
    try {
      return isInForeground() && readSync(terminal, line) > 0
    } catch {
      // Nothing was entered, or the terminal is gone.
      return false
    }
  }
  setInterval(() => hasLine() && listener(), LOOK_MS).unref()
  return true
}

/** Whether the group of this process is the one that has the terminal. */
function isInForeground(): boolean {
  if (IS_LINUX) {
    const [, , group, , , foreground] = readFileSync('/proc/self/stat', 'latin1')
      .replace(/^.*\) /s, '')
      .split(' ')
    return group === foreground
  }
  const answer = execFileSync('ps', ['-o', 'pgid=', '-o', 'tpgid=', '-p', String(process.pid)], { encoding: 'utf8' })
  const [group, foreground] = answer.trim().split(/\s+/)
  return group === foreground
}
