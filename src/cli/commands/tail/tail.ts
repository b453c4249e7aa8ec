/** `compasso tail`: shows messages as they are published. */

import { type Command, InvalidArgumentError } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { describeEvent } from '../../terminal/events.ts'
import { print, printJsonLine, say, untilPrinted } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { readPosition } from '../history.ts'
import type { Follow, From } from './follow.ts'

type Options = { user?: string; from?: number | 'last'; json?: true }

const HELP = `
Without a channel, the command shows all channels, including those created later. Ctrl-C ends it.

It shows each new message once, in the order of its channel, even if processes die in between. --from 0 starts at the
oldest message that is kept.

If messages expire before they are shown, tail of one channel or user ends with the error "expired". Tail of all
channels warns and continues.

--json prints the position n, type, user, channel (or src and dst), message, timestamp, clock, origin, seq and id. It
adds payload, key and meta if the message has them. Only --json prints the whole of a payload above 256 KiB.

Examples:
  ./compasso tail
  ./compasso tail choro
  ./compasso tail choro --from 0 --json | head -3
  ./compasso tail --user ana
`

export function addTail(program: Command): void {
  program
    .command('tail')
    .description('Show new messages, live: in a channel, in all channels, or to a user.')
    .argument('[channel]')
    .option('-u, --user <name>', 'direct messages to this user')
    .option('--from <position>', 'everything after this position (default: "last", from now on)', readFrom)
    .option('--json', 'print one line of JSON for each message')
    .addHelpText('after', HELP)
    .action((channel: string | undefined, { user, from, json }: Options) => {
      if (channel !== undefined && user !== undefined)
        throw misuse(`give either a channel or --user — ${commandName()} tail --help`)
      return tail(channel, user, from ?? 'last', json === true)
    })
}

function tail(channel: string | undefined, user: string | undefined, from: From, json: boolean): Promise<void> {
  const ended = new AbortController()
  const { signal } = ended
  const what = user !== undefined ? `messages to ${user}` : shownName(channel ?? 'all channels')
  return withClient(
    async (client) => {
      const { followAll, followChannel, followUser, watchProxy } = await import('./follow.ts')
      const { wholeItem } = await import('../../../client/large/whole-item.ts')
      const printWhole = async (event: Data): Promise<void> => {
        const whole = await wholeItem(client.call, event, { signal, deadlineMs: Infinity }).catch((error) => {
          if (error.code !== 'expired' || channel !== undefined) throw error
          say(`message #${event.n} has expired, and is not shown`)
          return null
        })
        if (whole !== null) printJsonLine(whole)
        if (whole !== event) await untilPrinted()
      }
      const follow: Follow = {
        client,
        from,
        show: json ? printWhole : (event) => print(describeEvent(event)),
        // Without this line, a quiet channel looks like a command that hangs.
        onReady: () => say(`listening to ${what}; Ctrl-C ends`),
        signal,
      }
      void watchProxy(signal)
      if (user !== undefined) await followUser(follow, user)
      else if (channel !== undefined) await followChannel(follow, channel)
      else await followAll(follow)
    },
    { proxy: true, quiet: true },
  ).finally(() => ended.abort())
}

function readFrom(text: string): number | 'last' {
  if (text === 'last') return text
  try {
    return readPosition(text)
  } catch {
    throw new InvalidArgumentError('it must be a position, 0 or more, or "last".')
  }
}
