/** Runs a user's command for one call or job: JSON on its standard input, and JSON or text on its standard output. */
import { isUtf8 } from 'node:buffer'
import { spawn } from 'node:child_process'
import { accessSync, constants, statSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { parseJson } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { EXIT, Failure } from '../cluster/failure.ts'

export type ChildOptions = {
  /** Variables in addition to those of this process. */
  env?: Record<string, string>
  /** Ends the command and the processes that it has started. */
  signal: AbortSignal
}

/** The time between SIGTERM and SIGKILL. */
const KILL_MS = 2000
/** So much of the end of standard error is kept, to say why a command has failed. */
const TAIL_BYTES = 1000

/** The command has failed. The message says how, with the last line of its standard error. */
export class ChildError extends Error {
  /** Null if it did not end by itself. */
  readonly exitCode: number | null

  constructor(message: string, exitCode: number | null = null) {
    super(message)
    this.exitCode = exitCode
  }
}

export class TooMuchOutput extends ChildError {}

/** @throws {Failure} if the program cannot be run, so that a typing error does not fail every call or job */
export function requireProgram([program = '']: readonly string[]): void {
  // Windows also tries extensions.
  if (process.platform === 'win32') return
  const isPath = program.includes('/')
  const paths = isPath ? [program] : (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, program))
  if (paths.some((path) => isFile(path, constants.X_OK))) return
  if (isPath && isFile(program, constants.F_OK))
    throw new Failure(`${quote(program)} is not executable — run chmod +x on it`, EXIT.usage)
  const advice = isFile(program, constants.F_OK) ? ' — for the file in this folder, put ./ before its name' : ''
  throw new Failure(`there is no ${isPath ? 'file' : 'program'} ${quote(program)}${advice}`, EXIT.usage)
}

function isFile(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

/**
 * Runs a command, without a shell. Its standard error is passed on.
 * @param json its standard input, to which a line break is added
 * @returns its output: exact JSON as a payload, other text without its last line break, bytes, or undefined for none
 * @throws {ChildError} unless it ends with exit code 0
 */
export function runChild(
  [program, ...args]: readonly string[],
  json: string,
  { env, signal }: ChildOptions,
): Promise<Payload | string | Buffer | undefined> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(new ChildError(`${program} was not started`))
    // In a process group of its own, it can finish its work after Ctrl-C.
    const hasGroup = process.platform !== 'win32'
    const child = spawn(program!, args, { env: { ...process.env, ...env }, detached: hasGroup })
    const output: Buffer[] = []
    let size = 0
    let tail = Buffer.alloc(0)
    let killer: NodeJS.Timeout | undefined
    const kill = (how: NodeJS.Signals): void => {
      try {
        if (child.pid !== undefined) process.kill(hasGroup ? -child.pid : child.pid, how)
      } catch {
        // It has ended already.
      }
    }
    const end = (): void => {
      kill('SIGTERM')
      killer ??= setTimeout(kill, KILL_MS, 'SIGKILL')
    }
    signal.addEventListener('abort', end)
    child.stdout.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size <= LIMITS.frameBytes) output.push(chunk)
      else if (killer === undefined) end()
    })
    child.stderr.on('data', (chunk: Buffer) => {
      process.stderr.write(chunk)
      tail = Buffer.concat([tail, chunk]).subarray(-TAIL_BYTES)
    })
    // A command need not read its input.
    child.stdin.on('error', () => {}).end(`${json}\n`)
    child.on('error', (error: NodeJS.ErrnoException) =>
      reject(new ChildError(`${program} could not be started (${error.code})`)),
    )
    child.on('close', (code, killedBy) => {
      clearTimeout(killer)
      signal.removeEventListener('abort', end)
      if (size > LIMITS.frameBytes) return reject(new TooMuchOutput(`${program} printed more than 1 MiB`))
      if (code === 0) return resolve(readOutput(Buffer.concat(output)))
      const said = tail.toString().trimEnd().split('\n').at(-1)!.trim()
      const how = code === null ? `was ended by ${killedBy}` : `ended with exit code ${code}`
      reject(new ChildError(`${program} ${how}${said === '' ? '' : `: ${said}`}`, code))
    })
  })
}

function readOutput(bytes: Buffer): Payload | string | Buffer | undefined {
  if (!isUtf8(bytes)) return bytes
  const text = bytes.toString().replace(/^\ufeff/, '')
  if (text.trim() === '') return undefined
  return parseJson(text) === undefined ? text.replace(/\r?\n$/, '') : new Payload(text.trim())
}
