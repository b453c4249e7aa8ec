/** The commands for the chat: `publish`, `message`, `channel`, `channels`, `login`, `users`. */

import type { Command } from 'commander'
import type { Data } from '../../client/client.ts'
import { escapeControls } from '../../platform/process/pretty.ts'
import { request, setDefaultUser, withClient } from '../cluster/session.ts'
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
    none: 'there are no channels yet — npx compasso channel NAME creates one',
  })
  addNamed(program, {
    name: 'channel',
    description: 'Create a channel.',
    example: 'choro',
    act: (channel) => request('channel', { channel }),
    done: 'has been created',
  })
  addNames(program, {
    name: 'users',
    description: 'List all users who have ever logged in.',
    none: 'nobody has logged in yet — npx compasso login NAME',
  })
  addNamed(program, {
    name: 'login',
    description: 'Log in a user, who can then receive direct messages.',
    example: 'ana',
    act: async (user) => {
      const reply = await request('login', { user })
      setDefaultUser(user)
      return reply
    },
    done: 'is logged in',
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
      const { names } = await withClient((client) => namesAfter(client, name))
      if (json === true) printJson({ [name]: names })
      else if (names.length === 0) say(none)
      else for (const one of names) print(escapeControls(one))
    })
}

type Named = {
  name: 'channel' | 'login'
  description: string
  example: string
  act(name: string): Promise<Data>
  done: string
}

/** Adds a command that creates a channel or logs in a user. */
function addNamed(program: Command, { name, description, example, act, done }: Named): void {
  program
    .command(name)
    .description(description)
    .argument('<name>', '1 to 64 characters')
    .option(...JSON_OPTION)
    .addHelpText('after', `\nExamples:\n  npx compasso ${name} ${example}\n  npx compasso ${name} ${example} --json`)
    .action((given: string, { json }: Options) => show(act(given), json, `${escapeControls(given)} ${done}`))
}

async function show(reply: Promise<Data>, json: true | undefined, done: string): Promise<void> {
  const data = await reply
  if (json === true) printJson(data)
  else print(done)
}
