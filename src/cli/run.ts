/** Runs one command. If the command fails, prints one line that says why. */

import { type Command, CommanderError } from 'commander'
import { CallError } from '../client/error.ts'
import { commandName } from '../platform/base/installation.ts'
import { StartError } from '../platform/base/start-error.ts'
import { ConfigError, envWarnings } from '../platform/config/config.ts'
import { AskError } from '../platform/net/ask.ts'
import { escapeControls } from '../platform/text/controls.ts'
import { TextError } from '../platform/text/decode.ts'
import { findGarbled, NOT_UTF8 } from '../platform/text/replaced.ts'
import { runInDocker } from './cluster/docker.ts'
import { withOwnNode } from './cluster/own-node.ts'
import { withPublishedPorts } from './cluster/published.ts'
import { EXIT, Failure, fileError, hintFor, misuse } from './failure.ts'
import { explainGuess } from './guesses.ts'
import { createProgram, fullHelp } from './program.ts'
import { say } from './terminal/output.ts'
import { withAmqpNames } from './terminal/queue-names.ts'

/** These commands show the warnings about `.env` in their own way, or run whenever a shell starts. */
const UNWARNED: ReadonlySet<string> = new Set(['start', 'node', 'doctor', 'completion', 'version'])
let hasWarned = false

/** Sets `process.exitCode`. @param words the command line, without `compasso` */
export async function runCommand(words: readonly string[]): Promise<void> {
  // The version and the short help need no command, so the smallest one is loaded instead of all.
  const program = await createProgram(/^(-V|--version|-h|--help)$/.test(words.join(' ')) ? 'version' : words[0])
  try {
    const garbled = findGarbled(words)
    if (garbled !== -1) throw misuse(`argument ${garbled + 1} ${NOT_UTF8}`)
    if (/^(help|--help|-h) (all|--all)$/.test(words.join(' '))) return void process.stdout.write(fullHelp(program))
    if (words[0] === 'step') await (await import('./commands/queues/upgrade/step.ts')).refuseStep()
    const guess = explainGuess(words)
    if (guess !== null) throw misuse(guess)
    if (!UNWARNED.has(words[0] ?? '')) warnOnce()
    await withOwnNode(words[0], () =>
      withPublishedPorts(words, async () => {
        // A container cannot see `.env`, so `doctor` has not examined it there.
        if (await runInDocker(words)) warnOnce()
        else await program.parseAsync(words, { from: 'user' })
      }),
    )
  } catch (error) {
    const { line, exitCode } = explain(error, typedCommand(program, words))
    if (line !== '') for (const one of line.split('\n')) say(one)
    process.exitCode = exitCode
  }
}

/** The prompt runs many commands in one process. */
function warnOnce(): void {
  if (!hasWarned) for (const line of envWarnings()) say(line)
  hasWarned = true
}

function explain(error: unknown, command: readonly string[]): { line: string; exitCode: number } {
  if (error instanceof CommanderError) return explainUsage(error, command)
  if (error instanceof ConfigError) return { line: error.message, exitCode: EXIT.usage }
  if (error instanceof StartError || error instanceof TextError)
    return { line: escapeControls(error.message), exitCode: EXIT.failed }
  if (error instanceof Failure) return { line: escapeControls(error.message), exitCode: error.exitCode }
  if (error instanceof AskError)
    return { line: escapeControls(error.message), exitCode: error.code === 'timeout' ? EXIT.unreachable : EXIT.failed }
  if (error instanceof CallError) return explainCall(error)
  const { code, message, stack } = error as NodeJS.ErrnoException
  // An error of the operating system needs no stack trace. Any other error is a bug, and the trace shows where it is.
  const refused = escapeControls(fileError(error as NodeJS.ErrnoException) ?? message)
  return { line: code === undefined ? String(stack) : refused, exitCode: EXIT.failed }
}

function explainCall(error: CallError): { line: string; exitCode: number } {
  const { retriable } = error
  const message = withAmqpNames(error.message)
  const hint = hintFor(error)
  const line = escapeControls(hint === undefined ? message : `${message} — ${hint}`)
  return { line, exitCode: retriable ? EXIT.unreachable : EXIT.failed }
}

/** Explains an error of the command line. Help and version end here too, but are not errors. */
function explainUsage(
  { exitCode, code, message }: CommanderError,
  typed: readonly string[],
): { line: string; exitCode: number } {
  if (exitCode === 0) return { line: '', exitCode: EXIT.ok }
  if (code === 'commander.help') return { line: '', exitCode: EXIT.usage }
  const command = [commandName(), ...typed, '--help'].join(' ')
  // Commander lists surplus arguments, which may be a password in the wrong place.
  const said = code === 'commander.excessArguments' ? message.replace(/(?<=but got \d+): .*/s, '.') : message
  const what = said.replace(/^error: /, '').replace(/\n(?=\(Did you mean)/, ' ')
  return { line: `${escapeControls(what)} — ${command}`, exitCode: EXIT.usage }
}

/** The leading words that name a command or subcommand. */
function typedCommand(parent: Command, words: readonly string[]): string[] {
  const command = parent.commands.find((one) => one.name() === words[0])
  return command === undefined ? [] : [command.name(), ...typedCommand(command, words.slice(1))]
}
