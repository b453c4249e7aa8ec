/** `compasso history`: prints messages of a channel, or a user's direct messages. */

import { type Command, InvalidArgumentError } from 'commander'
import { commandName } from '../../platform/base/installation.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { wholeBetween } from '../arguments/numbers.ts'
import { type Items, readItems } from '../cluster/pages.ts'
import { withClient } from '../cluster/session.ts'
import { misuse } from '../failure.ts'
import { describeEvent } from '../terminal/events.ts'
import { print, printJson, say, untilPrinted } from '../terminal/output.ts'

type Options = { user?: string; with?: string; limit: number; before?: number; after?: number; json?: true }

const HELP = `
Prints the newest messages, in the order in which they were sent. "#" is a message's position, which --before and --after
take. Of a payload above 256 KiB, the size and the beginning are shown; --json prints all of it.

Examples:
  ./compasso history choro
  ./compasso history choro --limit 5 --before 1200
  ./compasso history --user ana --with rui
  ./compasso history choro --after 0 --limit 1000 --json
`

export function addHistory(program: Command): void {
  program
    .command('history')
    .description("Show the messages of a channel, or a user's direct messages.")
    .argument('[channel]')
    .option('-u, --user <name>', 'direct messages to and from this user')
    .option('--with <name>', 'with --user: only messages between these two users')
    .option(
      '-n, --limit <number>',
      `the maximum number of messages, 1 to ${LIMITS.historyItems}`,
      wholeBetween(1, LIMITS.historyItems),
      20,
    )
    .option('--before <position>', 'the newest messages before this position', readPosition)
    .option('--after <position>', 'the oldest messages after this position', readPosition)
    .option('--json', 'print JSON: {"items": […], "next": …}')
    .addHelpText('after', HELP)
    .action(async (channel: string | undefined, { json, ...asked }: Options) => {
      if ((channel === undefined) === (asked.user === undefined))
        throw misuse(`give either a channel or --user — ${commandName()} history --help`)
      if (channel !== undefined && asked.with !== undefined)
        throw misuse(`--with needs --user in place of a channel — ${commandName()} history --help`)
      const request = { ...(channel !== undefined && { channel }), ...asked }
      const found = await withClient((client) => readItems(client, 'history', request))
      if (json === true) return found.items.some(({ large }) => large) ? printWhole(found) : printJson(found)
      if (found.items.length === 0) say('there are no messages')
      for (const item of found.items) print(describeEvent(item))
      if (asked.after === 0) sayExpired(found, 'messages')
      sayNext(found, 'messages', asked.after !== undefined)
    })
}

/** Prints item by item, because all large payloads together may not fit into memory. */
async function printWhole({ items, ...rest }: Items): Promise<void> {
  const { wholeItem } = await import('../../client/large/whole-item.ts')
  await withClient(async (client) => {
    print('{"items":[')
    let count = 0
    for (const item of items) {
      const whole = await wholeItem(client.call, item)
      if (whole !== null) print(`${count++ === 0 ? '' : ','}${stringify(whole)}`)
      await untilPrinted()
    }
    print(`],${stringify(rest).slice(1)}`)
  })
}

/** Says how to see the items that the limit has left out. */
export function sayNext(found: Items, what: string, isForward = false): void {
  const { next } = found
  if (next === null && !isForward) sayExpired(found, what)
  if (next === null) return
  say(`there may be ${isForward ? 'newer' : 'older'} ${what} — use --${isForward ? 'after' : 'before'} ${next}`)
}

function sayExpired({ floor }: Items, what: string): void {
  if (floor !== undefined) say(`the ${what} up to #${floor} have expired`)
}

/** Parses a position in the order of all events. */
export function readPosition(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('a position is a whole number, 0 or more.')
  return Number(text)
}
