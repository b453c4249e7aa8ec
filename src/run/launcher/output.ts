/** Prints the log output of all processes, each line with the coloured name of its process. */

import type { Config } from '../../platform/config/config.ts'
import { createLogStream, type LogStream } from '../../platform/logger/logger.ts'
import { COLOURS, coloured } from '../../platform/text/colours.ts'
import { escapeControls } from '../../platform/text/controls.ts'

export type Output = {
  /** Prints a log record, which is one line of JSON. */
  record(name: string, line: string): void
  /** Prints any other line of a process, such as Node's own message before a crash. */
  text(name: string, line: string): void
}

/**
 * @param names the names of all processes, which determine the colours and the width of the first column
 * @param showsRoutine whether routine work is shown too, as in a node, which has only one of each role
 */
export function createOutput(
  config: Pick<Config, 'logLevel' | 'logFormat'>,
  names: readonly string[],
  showsRoutine = false,
): Output {
  const stream: LogStream = createLogStream(config, showsRoutine)
  const width = Math.max(...names.map((name) => name.length))
  const shown = new Map(
    names.map((name, index) => [name, coloured(name.padEnd(width), COLOURS[index % COLOURS.length]!)]),
  )
  const record = (name: string, line: string): void => {
    // In JSON, the name is added as a field in front. The rest of the line stays unchanged.
    if (config.logFormat === 'json') stream.write(`{"process":${JSON.stringify(name)},${line.slice(1)}\n`)
    else stream.write(line, shown.get(name) ?? name)
  }
  return {
    record,
    text: (name, line) => record(name, JSON.stringify({ level: 40, time: Date.now(), msg: escapeControls(line) })),
  }
}
