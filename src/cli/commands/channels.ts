/** The commands for the chat: `publish`, `message`, `channel`, `channels`, `users`. */

import type { Command } from 'commander'
import type { NameKind } from '../../client/subscriptions/spelling.ts'
import { commandName } from '../../platform/base/installation.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { learnAmqpNames } from '../cluster/amqp-names.ts'
import { whyEmpty } from '../cluster/rights.ts'
import { request, withClient } from '../cluster/session.ts'
import { namesAfter } from '../names.ts'
import { JSON_OPTION, print, printJson, say } from '../terminal/output.ts'
import { shownName } from '../terminal/queue-names.ts'
import { addMessage, addPublish } from './publish.ts'
import { NOBODY_ONLINE, readOnline } from './who.ts'

type Options = { json?: true }

export function addChannels(program: Command): void {
  addPublish(program)
  addMessage(program)
  program
    .command('channels')
    .description('List all channels.')
    .option('--json', 'print JSON: {"channels": […]}')
    .addHelpText('after', '\nExamples:\n  ./compasso channels\n  ./compasso channels --json')
    .action(async (options: Options) => {
      const none = `there are no channels yet — ${commandName()} channel NAME creates one`
      const list = await allNames('channels')
      if (process.stdout.isTTY) await learnAmqpNames(list.names)
      const why = list.names.length > 0 ? none : await withClient((client) => whyEmpty(client, 'channels', none))
      printNames('channels', list, why, options)
    })
  program
    .command('channel')
    .description('Create a channel.')
    .argument('<name>', '1 to 64 characters')
    .option(...JSON_OPTION)
    .addHelpText('after', '\nExamples:\n  ./compasso channel choro\n  ./compasso channel choro --json')
    .action(async (channel: string, { json }: Options) => {
      const reply = await request('channel', { channel })
      if (json === true) printJson(reply)
      else print(`${escapeControls(channel)} has been created`)
    })
  program
    .command('users')
    .description('List all users who have ever logged in.')
    .option('--online', 'list those who have logged in or written in the last five minutes, like who')
    .option('--json', 'print JSON: {"users": […]}')
    .addHelpText('after', '\nExamples:\n  ./compasso users\n  ./compasso users --online --json')
    .action(async (options: Options & { online?: true }) => {
      if (options.online !== true)
        return printNames(
          'users',
          await allNames('users'),
          `nobody has logged in yet — ${commandName()} login NAME`,
          options,
        )
      const { users, stale } = await readOnline()
      printNames('users', { names: users.map(({ user }) => user), stale }, NOBODY_ONLINE, options)
    })
}

type Names = { names: string[]; stale?: boolean | undefined }

const allNames = (kind: NameKind): Promise<Names> => withClient((client) => namesAfter(client, kind))

/** Prints each name on its own line. @param none what to say if there are no names */
function printNames(kind: NameKind, { names, stale }: Names, none: string, { json }: Options): void {
  if (json === true) printJson({ [kind]: names, stale })
  else if (names.length === 0) say(none)
  else for (const one of names) print(escapeControls(shownName(one)))
}
