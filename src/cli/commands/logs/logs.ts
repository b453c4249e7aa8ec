/** `compasso logs export`: writes all events of the cluster into one file. */
import { once } from 'node:events'
import { createWriteStream, existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { loadConfig } from '../../../platform/config/config.ts'
import { BYTE_ORDER_MARK, csvRow } from '../../../platform/text/csv.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { Failure, misuse } from '../../failure.ts'
import { say } from '../../terminal/output.ts'
import { createProgress, type Progress } from '../../terminal/progress.ts'
import { onLeave } from '../../terminal/signals.ts'
import { describeGap, GAP_ADVICE, isBeingWritten } from './gap.ts'
import { bytesOf, type Longest, longestFiles } from './longest.ts'
import { type End, type MergedEvent, mergeEvents } from './merged.ts'

type Format = 'jsonl' | 'csv'
type Options = { data?: string; format?: Format }
type Export = { longest: Longest; format: Format }
type Write = (text: string) => Promise<void>

const HELP = `
Merges the public files (logins, channels, publications, messages and all others) and the archive in the order of their
positions. The field "log" names the file that an event comes from. The file gets DATA_MODE. The command never
overwrites a file, and never leaves a partial one.

Events that had no effect, have expired or were erased are omitted. To omit erased lines that are still in a file, the
data directory must have a server that knows of the erasure.

If the cluster is running, the export ends before the first position that is not written yet. If a position after the
last compaction stays missing for 3 s although later ones exist, the export fails with exit code 1. If the cluster was
killed, start it once to fill that gap. Otherwise a file is missing or has lost lines.

JSON lines have every text unchanged. CSV has a column for every field, ISO times, and escaped control characters. A CSV
file starts with a byte order mark for Excel; in Python, read it as utf-8-sig. So that spreadsheets run no formulas, a
text that starts with =, +, - or @ gets a leading apostrophe, also after a semicolon, tab or line end within it.
A payload or result above 256 KiB is whole in JSON lines. CSV has its size and its beginning.

Examples:
  ./compasso logs export everything.csv
  ./compasso logs export everything.jsonl --data /tmp/try
  ./compasso logs export | grep '"log":"publications"' | tail -3
`

export function addLogs(program: Command): void {
  program
    .command('logs')
    .description('Export the events that the cluster has written.')
    .addHelpText('after', '\nExamples:\n  ./compasso logs export everything.csv\n')
    .command('export')
    .description('Write all events of the cluster, in order, into one file, as JSON lines or CSV.')
    .argument('[file]', 'a new file (default: standard output)')
    .addOption(
      new Option('--format <format>', 'default: csv if the file name ends in .csv, otherwise jsonl')
        .choices(['jsonl', 'csv'])
        .argParser(readFormat),
    )
    .option('--data <directory>', 'the data directory (default: DATA_DIR, or ./data)')
    .addHelpText('after', HELP)
    .action(async (path: string | undefined, { data, format }: Options) => {
      if (format === undefined && /\.(xlsx?|ods)$/i.test(path ?? ''))
        throw misuse('the export is JSON lines or CSV — for a spreadsheet, give a name that ends in .csv')
      const dataDir = data ?? loadConfig().dataDir
      const longest = await longestFiles(dataDir)
      if (longest.files.length === 0)
        throw new Failure(
          `nothing to export: ${dataDir} has no server-<rank> folders with files — choose another directory with --data`,
        )
      const what: Export = { longest, format: format ?? (/\.csv$/i.test(path ?? '') ? 'csv' : 'jsonl') }
      if (path === undefined) await exportAll(what, writeTo(process.stdout))
      else await exportToFile(what, path)
    })
}

function readFormat(text: string): Format {
  const format = text.toLowerCase()
  if (format === 'jsonl' || format === 'csv') return format
  throw new InvalidArgumentError('Allowed choices are jsonl, csv.')
}

/** Writes to a temporary file, which gets its name when it is complete. After an error or Ctrl-C, no file is left. */
async function exportToFile(what: Export, path: string): Promise<void> {
  if (existsSync(path)) throw misuse(`${path} exists already — give another name, or delete the file`)
  const folder = dirname(path)
  if (!existsSync(folder)) throw misuse(`there is no folder ${folder} — create it, or give another name`)
  const part = `${path}.part`
  // A file that a killed export has left would keep its mode.
  await rm(part, { force: true })
  const stream = createWriteStream(part, { flags: 'wx', mode: loadConfig().dataMode })
  await once(stream, 'open')
  const discard = onLeave(part)
  try {
    if (what.format === 'csv') stream.write(BYTE_ORDER_MARK)
    const { events, position } = await exportAll(what, writeTo(stream))
    stream.end()
    await once(stream, 'finish')
    await rename(part, path)
    say(`${events} events up to position ${position} are in ${path}`)
  } catch (error) {
    stream.destroy()
    await rm(part, { force: true })
    throw error
  } finally {
    discard()
  }
}

async function exportAll(what: Export, write: Write): Promise<{ events: number; position: number }> {
  const { longest, format } = what
  const total = longest.files.reduce((sum, file) => sum + bytesOf(file), 0)
  const progress = createProgress('exporting', format === 'csv' ? 2 * total : total)
  let events = 0
  let position = 0
  let end: End
  try {
    const { line, before } = format === 'csv' ? await csvLines(longest, progress, write) : JSON_LINES
    const take = (event: MergedEvent): Promise<void> | undefined => {
      if (event.n >= before) return undefined
      events++
      position = event.n
      return write(line(event))
    }
    end = await mergeEvents(longest, progress.add, take, format === 'csv' ? 'previews' : 'whole')
  } finally {
    progress.end()
  }
  await reportRest(longest.dataDir, end)
  return { events, position }
}

/** Says what the files have beyond the end of the export. @throws {Failure} if there is a gap that no server fills */
async function reportRest(dataDir: string, end: End): Promise<void> {
  for (const [{ path, bytes }, offset] of end.offsets)
    if (offset !== bytes) say(`the last line of ${path} is only half written, and is left out`)
  if (end.linesBeyond === 0) return
  if (!(await isBeingWritten(dataDir, end))) throw new Failure(`there is a gap: ${describeGap(end)} — ${GAP_ADVICE}`)
  say(`the cluster is still writing, so the export ends at a gap: ${describeGap(end)}`)
}

/** Formats the events before a position. After a switch, the files have later ones, which may lack their columns. */
type Lines = { line(event: MergedEvent): string; before: number }

const JSON_LINES: Lines = { line: (event) => `${stringify(event)}\n`, before: Number.POSITIVE_INFINITY }

const FIRST_COLUMNS = ['n', 'log', 'time', 'clock', 'origin', 'seq', 'id']

/** Reads all events once to find the names of the columns, and writes the header. */
async function csvLines(longest: Longest, progress: Progress, write: Write): Promise<Lines> {
  const names = new Set(FIRST_COLUMNS)
  const end = await mergeEvents(longest, progress.add, (event): undefined => {
    for (const name of Object.keys(event)) names.add(name)
  })
  // A request's fingerprint says nothing to a reader.
  const columns = [...names].filter((name) => name !== '_fp')
  await write(csvRow(columns))
  const line = (event: MergedEvent): string => {
    const fields = new Map(Object.entries(event)).set('time', new Date(Number(event.time)).toJSON() ?? event.time)
    return csvRow(columns.map((name) => fields.get(name)))
  }
  return { line, before: end.position }
}

/** Writes to a stream, and waits while its buffer is full. */
function writeTo(stream: NodeJS.WritableStream): Write {
  return async (text) => {
    if (!stream.write(text)) await once(stream, 'drain')
  }
}
