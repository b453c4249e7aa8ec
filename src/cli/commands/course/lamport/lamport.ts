/** `compasso lamport`: checks Lamport's rule in the log output of all processes of a run. */
import { createReadStream } from 'node:fs'
import type { Readable } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import type { Command } from 'commander'
import type { LogRecord } from '../../../../platform/logger/phrases.ts'
import { escapeControls } from '../../../../platform/text/controls.ts'
import { type DecodeOptions, decodeLines } from '../../../../platform/text/decode.ts'
import { parseJson } from '../../../../protocol/envelope.ts'
import { wholeBetween } from '../../../arguments/numbers.ts'
import { EXIT, Failure } from '../../../failure.ts'
import { print, printJson, printTable } from '../../../terminal/output.ts'
import { LamportChecker, type LamportReport } from './check.ts'

type Options = { least: number; json?: true }

const LEAST = 10
const SHOWN = 20

const HELP = `
Checks every message that one process sent and another received: the receiver's clock must then be at least the sender's,
and the sender's clock must be higher than ever before. Each kind of message must occur often enough.

Run the cluster with LOG_LEVEL=debug LOG_FORMAT=json, so that every process logs each message, and give the output of all
processes. Stop the cluster first; otherwise the log may lack the sender or the receiver of the last messages.

"outside" counts messages from programs without such a log, such as tools and clients in other languages. "lost" counts
messages that were sent but never received.
The exit code is 0 if the rule holds, and 1 if it does not or too few messages were checked.

Examples:
  LOG_LEVEL=debug LOG_FORMAT=json npm start > run.log       (Ctrl-C after a minute)
  ./compasso lamport run.log
  docker compose stop; docker compose logs --no-color > run.log; ./compasso lamport run.log
  ./compasso lamport - < run.log
`

export function addLamport(program: Command): void {
  program
    .command('lamport')
    .description("Check Lamport's rule in the log output of a run.")
    .argument('<file...>', 'log output, one JSON record per line; - for standard input')
    .option('--least <number>', 'the number of messages that each kind of link must have', wholeBetween(0, 1e9), LEAST)
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async (files: string[], { least, json }: Options) => {
      const checker = new LamportChecker(least)
      let records = 0
      for (const file of files) {
        const input = file === '-' ? process.stdin : createReadStream(file)
        records += await readLog(input, files.length === 1 ? '' : file, checker, file === '-' ? undefined : file)
      }
      if (records === 0)
        throw new Failure('there are no JSON records in the input — run the cluster with LOG_FORMAT=json')
      const report = checker.report()
      if (json === true) printJson(report)
      else show(report)
      process.exitCode = report.violations.length === 0 ? EXIT.ok : EXIT.failed
    })
}

/** A line of `docker compose logs`: the container's name, then the record. The colour codes have been removed before. */
const COMPOSE_LINE = /^(\S+)\s+\| (\{.*)$/

/** Other programs write into the same log. Their lines need not be proper text. */
const LOG_TEXT: DecodeOptions = { maxBytes: 16 << 20, isLenient: true }

/** Passes every record of a log to the checker. @param name names the log in errors @returns the number of records */
export async function readLog(
  input: Readable,
  source: string,
  checker: LamportChecker,
  name = 'standard input',
): Promise<number> {
  let records = 0
  for await (const line of decodeLines(input, name, LOG_TEXT)) {
    const [, container, rest] = COMPOSE_LINE.exec(stripVTControlCharacters(line)) ?? []
    const record = parse(rest ?? line)
    if (record === null) continue
    records++
    checker.take(container ?? source, record)
  }
  return records
}

function parse(line: string): LogRecord | null {
  if (!line.startsWith('{')) return null
  return (parseJson(line) as LogRecord | undefined) ?? null
}

function show({ processes, checked, links, violations }: LamportReport): void {
  printTable(
    ['from > to', 'checked', 'outside', 'lost'],
    links.map((one) => [one.link, one.checked, one.outside, one.lost]),
  )
  for (const violation of violations.slice(0, SHOWN)) print(`WRONG: ${escapeControls(violation)}`)
  if (violations.length > SHOWN) print(`and ${violations.length - SHOWN} more`)
  const sum = `${checked.toLocaleString('en')} messages between ${processes} processes`
  print(violations.length === 0 ? `${sum}: Lamport's rule holds` : `${sum}; violations: ${violations.length}`)
}
