/** Runs a user's command for one call or job: JSON on its standard input, and JSON or text on its standard output. */

import { isUtf8 } from 'node:buffer'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { getSystemErrorMap } from 'node:util'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { onAbort } from '../../platform/base/waiting.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { LARGE_JSON_BYTES } from '../../protocol/payload/large-json.ts'
import { firstLine } from '../../protocol/service.ts'
import { unguard } from './guard.ts'
import { lastLines, type Output, readOutput } from './output.ts'
import { endProcesses } from './processes.ts'
import { whyUnusable } from './program.ts'
import { type Started, start } from './start.ts'

export type ChildOptions = {
  /** Variables in addition to those of this process. */
  env: Record<string, string>
  /** Ends the command and the processes that it has started. */
  signal: AbortSignal
  /** Called when the command runs and cannot outlive this process. */
  onStart?(): void
  warn(text: string): void
  /** Whether the output may be a large value. Otherwise it must fit into a frame. */
  isLarge?: boolean
}

/** So much of the end of standard error is kept, to say why a command has failed. */
const TAIL_BYTES = 32 * 1024
/** How long output may follow a command's end, as from a `tee` in the background. */
const LINGER_MS = 1000
/** A start can fail for a moment, as while the program is being replaced. */
const START_PAUSES_MS = [50, 250, 700]

/** The command has failed. The message says how, with the last lines of its standard error. */
export class ChildError extends Error {
  /** Null if it did not end by itself. */
  readonly exitCode: number | null

  constructor(message: string, exitCode: number | null = null) {
    super(message)
    this.exitCode = exitCode
  }
}

export class TooMuchOutput extends ChildError {}

/** The fault is the worker's, so every other job would fail too. */
export class CannotStart extends ChildError {}

/**
 * Runs a command, without a shell. Its standard error is passed on. Its background processes go on only if it succeeds.
 * @param json its standard input, to which a line break is added
 * @throws {ChildError} unless it ends by itself, with exit code 0
 */
export async function runChild(command: readonly string[], json: string, options: ChildOptions): Promise<Output> {
  const program = command[0]!
  const started = await startWithRetries(command, options)
  options.onStart?.()
  const { output, errors, isInterrupted, isHeld } = await attend(started, json, options)
  const { exitCode, signalCode } = started.child
  if (isInterrupted) throw new ChildError(`${program} was interrupted: ${firstLine(options.signal.reason)}`)
  if (output === null)
    throw new TooMuchOutput(`${program} printed more than ${options.isLarge ? LIMITS.large.bytes >> 20 : 1} MiB`)
  if (exitCode === 0) {
    if (isHeld) options.warn(`${program} has left a process in the background, whose further output is ignored`)
    return readOutput(output, options.warn)
  }
  // `env` and `sh` report a missing interpreter only with an exit code.
  const flaw = whyUnusable(program)
  if (flaw !== null) throw new CannotStart(flaw)
  const said = lastLines(errors) || (isUtf8(output) ? lastLines(output.subarray(-TAIL_BYTES)) : '')
  const how = exitCode === null ? `was ended by ${signalCode}` : `ended with exit code ${exitCode}`
  throw new ChildError(`${program} ${how}${said === '' ? '' : `: ${said}`}`, exitCode)
}

async function startWithRetries(command: readonly string[], { env, signal }: ChildOptions): Promise<Started> {
  const program = command[0]!
  for (const pauses = [...START_PAUSES_MS]; !signal.aborted; await sleep(pauses.shift())) {
    try {
      return await start(command, env)
    } catch (error) {
      if (pauses.length > 0) continue
      const cause = getSystemErrorMap().get((error as NodeJS.ErrnoException).errno ?? 0)
      throw new CannotStart(
        whyUnusable(program) ?? `${program} could not be started (${cause?.join(': ') ?? firstLine(error)})`,
      )
    }
  }
  throw new ChildError(`${program} was not started: ${firstLine(signal.reason)}`)
}

type Ended = {
  /** Null if there was too much. */
  output: Buffer | null
  errors: Buffer
  isInterrupted: boolean
  /** Whether another process still has the command's standard output. */
  isHeld: boolean
}

/** Feeds a command and reads from it until it has ended. */
async function attend({ child, stdin, stdout, stderr }: Started, json: string, options: ChildOptions): Promise<Ended> {
  const { signal, isLarge } = options
  const mostBytes = isLarge ? LARGE_JSON_BYTES : LIMITS.frameBytes
  const chunks: Buffer[] = []
  let size = 0
  let errors = Buffer.alloc(0)
  let ending: Promise<void> | undefined
  const end = (): void => {
    ending ??= endProcesses(child)
  }
  const collect = (chunk: Buffer): void => {
    size += chunk.length
    if (size <= mostBytes) chunks.push(chunk)
    else end()
  }
  stdout.on('data', collect)
  stderr.on('data', (chunk: Buffer) => {
    process.stderr.write(chunk)
    errors = Buffer.concat([errors, chunk]).subarray(-TAIL_BYTES)
  })
  const closed = Promise.all([stdout, stderr].map((stream) => new Promise((resolve) => stream.on('close', resolve))))
  // A command need not read its input.
  stdin.on('error', () => {}).end(`${json}\n`)
  const forget = onAbort(signal, end)
  await new Promise((resolve) => child.on('exit', resolve))
  forget()
  const isInterrupted = signal.aborted
  // If this process was paused, it first reads what has arrived meanwhile.
  if (!(await isDoneWithin(closed, LINGER_MS))) await setImmediate()
  // What a failed attempt has left must not work beside the next one.
  if (child.exitCode !== 0) end()
  await ending
  unguard(child.pid!)
  stdin.destroy()
  // The streams are still read, because a daemon would get SIGPIPE otherwise.
  stdout.off('data', collect).resume()
  for (const stream of [stdout, stderr]) if (!stream.destroyed) stream.unref()
  const output = size > mostBytes ? null : Buffer.concat(chunks.splice(0))
  return { output, errors, isInterrupted, isHeld: !stdout.readableEnded }
}
