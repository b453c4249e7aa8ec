/** The commands for the chat: `publish`, `message`, `channel`, `channels`, `users`. */

import type { Command } from 'commander'
import { commandName } from '../../platform/process/installation.ts'
import { escapeControls } from '../../platform/process/pretty.ts'
import { request, withClient } from '../cluster/session.ts'
import { namesAfter } from '../names.ts'
import { JSON_OPTION, print, printJson, say } from '../terminal/output.ts'
import { addMessage, addPublish } from './publish.ts'

type Options = { json?: true }

export function addChat(program: Command): void {
  addPublish(program)
  addMessage(program)
  addNames(program, {
    name: 'channels',
    description: 'List all channels.',
    none: `there are no channels yet — ${commandName()} channel NAME creates one`,
  })
  program
    .command('channel')
    .description('Create a channel.')
    .argument('<name>', '1 to 64 characters')
    .option(...JSON_OPTION)
    .addHelpText('after', '\nExamples:\n  npx compasso channel choro\n  npx compasso channel choro --json')
    .action(async (channel: string, { json }: Options) => {
      const reply = await request('channel', { channel })
      if (json === true) printJson(reply)
      else print(`${escapeControls(channel)} has been created`)
    })
  addNames(program, {
    name: 'users',
    description: 'List all users who have ever logged in.',
    none: `nobody has logged in yet — ${commandName()} login NAME`,
  })
}

type Names = { name: 'channels' | 'users'; description: string; none: string }

/** Adds a command that prints all names of one kind, each on its own line. */
function addNames(program: Command, { name, description, none }: Names): void {
  program
    .command(name)
    .description(description)
    .option('--json', `print JSON: {"${name}": […]}`)
    .addHelpText('after', `\nExamples:\n  npx compasso ${name}\n  npx compasso ${name} --json`)
    .action(async ({ json }: Options) => {
      const { names, stale } = await withClient((client) => namesAfter(client, name))
      if (json === true) printJson({ [name]: names, stale })
      else if (names.length === 0) say(none)
      else for (const one of names) print(escapeControls(one))
    })
}
