/** Implements `--watch`: reads and shows something repeatedly until Ctrl-C, on a terminal, as text, or as lines of JSON. */

import { setTimeout as sleep } from 'node:timers/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { AskError } from '../../platform/net/ask.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { wrapAt } from '../../platform/text/wrap.ts'
import { Failure } from '../failure.ts'
import { print, printJsonLine } from './output.ts'
import { openScreen } from './screen.ts'

/** Whether a command line is one of those with `--watch`. Other commands may have such a word in their text. */
export const isWatching = ([command, ...words]: readonly string[]): boolean =>
  (command === 'status' || command === 'clocks') && words.some((word) => /^(-w|--watch)/.test(word))

export type Room = { columns: number; rows: number }

/** The heading and the cursor take a row each. */
const OWN_ROWS = 2

export type Watched<T> = {
  /** Reads what is to be shown. A Failure is shown and does not end the command, because the next attempt may succeed. */
  read(): Promise<T>
  /** What to show first. A command that must fail if nothing answers at its start reads this itself. */
  first?: T
  /** The text output; must escape text from users and servers. */
  lines(seen: T): string[]
  /** Replaces `lines` on a terminal. @param room the columns and rows that it may fill */
  picture?(seen: T, room: Room): string[]
  /** The JSON output; for a Failure, it gets the message as `error`. */
  json(seen: T | { error: string }): Record<string, unknown>
}

/** @param seconds the interval  @param json print one line of JSON each time */
export async function watch<T>(
  seconds: number,
  json: boolean,
  { read, first, lines, picture, json: asJson }: Watched<T>,
): Promise<never> {
  const { stdout } = process
  const draw = stdout.isTTY === true && !json ? openScreen(stdout) : null
  for (let known = first; ; known = undefined) {
    const seen =
      known ??
      (await read().catch((error: unknown) => {
        if (error instanceof Failure) return error
        if (error instanceof StartError || error instanceof AskError) return new Failure(error.message)
        throw error
      }))
    const head = `${new Date().toLocaleTimeString('en-GB')}, every ${seconds} s, Ctrl-C ends`
    if (json) printJsonLine(asJson(seen instanceof Failure ? { error: seen.message } : seen))
    else {
      const shown = [
        head,
        ...(seen instanceof Failure ? wrapAt(0, escapeControls(seen.message)).split('\n') : lines(seen)),
      ]
      if (draw === null) print(shown.join('\n'))
      else if (picture === undefined || seen instanceof Failure) draw(shown)
      else draw([head, ...picture(seen, { columns: stdout.columns, rows: stdout.rows - OWN_ROWS })])
    }
    await sleep(seconds * 1000)
  }
}
