/**
 * Real pipes for a command's three streams. Node gives a child sockets, which Linux cannot open as /dev/stdin, while
 * macOS can. Node cannot make a pipe, and a named one blocks whoever opens it after its writer has closed it. So a shell
 * makes the pipes, and this process opens their ends through /proc.
 */
import { closeSync, constants, existsSync, openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { type Shell, startShell } from './shell.ts'

/** The descriptors of standard input, output and error, for this process and for the command. */
export type Pipes = { ours: number[]; theirs: number[] }

/** The innermost subshell prints its process id, and holds three new pipes as 4, 5 and 6 until it reads a line. */
const SCRIPT = `
exec 3<&0
hold() { read -r pid rest </proc/self/stat && echo "$pid" && read -r rest <&3; }
while : | { : | { : | hold 6<&0; } 5<&0; } 4<&0; do :; done`

const { O_RDONLY, O_WRONLY } = constants
const IS_NEEDED = process.platform === 'linux' && existsSync('/proc/self/fd')

let maker: { shell: Shell; holders: AsyncIterator<string> } | undefined
let turn: Promise<unknown> = Promise.resolve()

/** @returns null if the command must use Node's own streams */
export async function makePipes(): Promise<Pipes | null> {
  if (!IS_NEEDED) return null
  const made = turn.then(takeNext)
  turn = made.catch(() => {})
  return made
}

async function takeNext(): Promise<Pipes | null> {
  if (maker === undefined) {
    const shell = await startShell(SCRIPT)
    maker = { shell, holders: createInterface({ input: shell.stdout })[Symbol.asyncIterator]() }
  }
  const { stdin, stdout } = maker.shell
  try {
    stdout.ref()
    const { done, value } = await maker.holders.next()
    if (done) throw new Error('sh could not make pipes')
    const pipes = openEnds(value)
    stdin.write('\n')
    return pipes
  } catch (error) {
    stdin.destroy()
    maker = undefined
    throw error
  } finally {
    stdout.unref()
  }
}

function openEnds(holder: string): Pipes | null {
  const pipes: Pipes = { ours: [], theirs: [] }
  try {
    for (const stream of [0, 1, 2]) {
      const path = `/proc/${holder}/fd/${4 + stream}`
      pipes[stream === 0 ? 'ours' : 'theirs'].push(openSync(path, O_WRONLY))
      pipes[stream === 0 ? 'theirs' : 'ours'].push(openSync(path, O_RDONLY))
    }
    return pipes
  } catch (error) {
    for (const end of [...pipes.ours, ...pipes.theirs]) closeSync(end)
    // A security policy may close /proc, and most commands work with sockets.
    if (['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code!)) return null
    throw error
  }
}
