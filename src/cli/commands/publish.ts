/** `compasso publish` and `compasso message`: send a text or a payload, or those on standard input. */
import type { Command } from 'commander'
import type { Data } from '../../client/client.ts'
import { CallError } from '../../client/error.ts'
import { wholeBetween } from '../arguments/numbers.ts'
import { DEADLINE_OPTION, ID_OPTION, inMs, newId, undecided } from '../cluster/repeat.ts'
import { userOption, withClient } from '../cluster/session.ts'
import { type Failure, misuse } from '../failure.ts'
import { linesOfInput } from '../terminal/input.ts'
import { JSON_OPTION, print, printJson, printJsonLine, say } from '../terminal/output.ts'
import { payloadsOfInput, readPayload } from '../terminal/payloads.ts'

type Options = { user: string; count: number; id?: string; deadline?: number; json?: true }
type PublishOptions = Options & { payload?: string; key?: string }
/** What is sent, as fields of requests. `isTyped`: it is one message, from the command line. */
type Contents = { fields: Iterable<Data> | AsyncIterable<Data>; isTyped: boolean; ifNone: Failure }

const MAX_REPEATS = 1_000_000

const HELP = `
"OK" means that the message is on the disks of a majority of the servers. Without a text, each line of standard input is a
message; empty lines are left out. A command that is repeated with the same --id has no second effect.
Put the text in quotes, so that none of its words is taken for an option.
If the command gets no answer, the message may still appear later: repeat the command with the --id that it prints.
`

const PUBLISH_HELP = `${HELP}
--payload sends any JSON value instead of a text, exactly as it is written. Bytes are {"$bin": "BASE64"}. With
"--payload -", each JSON value on standard input is a message. A payload may have 16 MiB.

Examples:
  ./compasso publish choro 'Good evening'
  ./compasso publish choro 'It is 5 > 4, no?' --user ana --json
  ./compasso publish choro 'Once more' -n 100
  ./compasso publish choro < lyrics.txt
  ./compasso publish choro --payload '{"bpm": 96.0}' --key tempo
  ./compasso publish choro --payload - < events.jsonl
`

export function addPublish(program: Command): void {
  const command = program
    .command('publish')
    .description('Publish a message in a channel.')
    .argument('<channel>', 'an existing channel; ./compasso channels lists them')
    .addHelpText('after', PUBLISH_HELP)
  withText(command)
    .option('--payload <json>', 'a JSON value instead of a text; "-" reads values from standard input')
    .option('--key <key>', 'with --payload: jobs with the same key run one at a time, in order')
    .action((channel: string, words: string[], { payload, key, ...options }: PublishOptions) => {
      if (payload === undefined && key !== undefined) throw misuse('--key needs --payload')
      if (payload !== undefined && words.length > 0)
        throw misuse('give either a text or --payload — put the JSON in single quotes')
      const contents = payload === undefined ? texts(unbroken(words, command)) : payloads(payload)
      return send('publish', { user: options.user, channel, key }, contents, options)
    })
}

const MESSAGE_HELP = `${HELP}
Examples:
  ./compasso message ana 'See you tonight'
  ./compasso message ana 'See you tonight' --user rui --json
`

export function addMessage(program: Command): void {
  const command = program
    .command('message')
    .description('Send a direct message to a user.')
    .argument('<to>', 'a user who has logged in; ./compasso users lists them')
    .addHelpText('after', MESSAGE_HELP)
  withText(command).action((to: string, words: string[], options: Options) =>
    send('message', { src: options.user, dst: to }, texts(unbroken(words, command)), options),
  )
}

const withText = (command: Command): Command =>
  command
    .argument('[text...]', 'the text (default: the lines of standard input)')
    .option(...userOption('the sender'))
    .option('-n, --count <number>', 'how often to send each message', wholeBetween(1, MAX_REPEATS), 1)
    .option(...ID_OPTION)
    .option(...DEADLINE_OPTION)
    .option(...JSON_OPTION)

/** Refuses text on both sides of an option, as in `use the -n 3 option`: the option is probably a part of the text. */
function unbroken(words: readonly string[], command: Command): readonly string[] {
  const typed = command.parent?.args ?? words
  const isIn = (all: readonly string[]): boolean => all.some((_, at) => words.every((word, i) => all[at + i] === word))
  if (words.length < 2 || isIn(typed) || isIn(typed.filter((_, at) => at !== typed.indexOf('--')))) return words
  throw misuse('there is text on both sides of an option, so nothing was sent — put the text in quotes')
}

function texts(words: readonly string[]): Contents {
  const ifNone = misuse('there is no text — give one, or lines on standard input')
  if (words.length > 0) return { fields: [{ message: words.join(' ') }], isTyped: true, ifNone }
  async function* lines(): AsyncGenerator<Data> {
    for await (const message of linesOfInput()) if (message.trim() !== '') yield { message }
  }
  return { fields: lines(), isTyped: false, ifNone }
}

function payloads(json: string): Contents {
  const ifNone = misuse('there is no payload on standard input')
  if (json !== '-') return { fields: [{ payload: readPayload(json) }], isTyped: true, ifNone }
  async function* values(): AsyncGenerator<Data> {
    for await (const payload of payloadsOfInput('message')) yield { payload }
  }
  return { fields: values(), isTyped: false, ifNone }
}

/** Sends one message after the other, so that they keep their order. */
async function send(
  service: string,
  address: Data,
  { fields, isTyped, ifNone }: Contents,
  options: Options,
): Promise<void> {
  const { count, id = newId(), deadline, json } = options
  if (!isTyped && process.stdin.isTTY) throw ifNone
  const printReply = isTyped && count === 1 ? printJson : printJsonLine
  let sent = 0
  try {
    await withClient(async (client) => {
      for await (const content of fields) {
        for (let repeat = 0; repeat < count; repeat++) {
          const key = sent === 0 ? id : `${id}#${sent + 1}`
          const reply = await client.call(service, { ...address, ...content }, { id: key, deadlineMs: inMs(deadline) })
          sent++
          if (json === true) printReply(reply)
        }
      }
    })
  } catch (error) {
    if (sent > 0) say(`stopped at message ${sent + 1}; those before it are OK`)
    throw error instanceof CallError && error.retriable ? undecided(error, 'the message may still appear', id) : error
  }
  if (sent === 0) throw ifNone
  if (json !== true) print(sent === 1 ? 'OK' : `OK, ${sent} messages`)
}
