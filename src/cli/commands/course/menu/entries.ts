/** The entries of the menu. Most of them call a service, whose schema determines the questions. */

import type { Client, Data } from '../../../../client/client.ts'
import { commandName, packageFile } from '../../../../platform/base/installation.ts'
import { aborted } from '../../../../platform/base/waiting.ts'
import { type Field, inOrder, type KnownService, readValue } from '../../../cluster/fields.ts'
import { readItems } from '../../../cluster/pages.ts'
import { Failure } from '../../../failure.ts'
import { type Named, namedBy, namesToOffer } from '../../../names.ts'
import { describeEvent } from '../../../terminal/events.ts'
import { print } from '../../../terminal/output.ts'
import { printReply, show } from '../../../terminal/reply.ts'
import { followChannel } from '../../tail/follow.ts'
import { findTrack, printCatalog, printPlays, printTop, printTracks } from '../music.ts'
import { pick } from './pick.ts'
import type { Prompter } from './prompter.ts'

/** The menu waits this long for a reply. */
const DEADLINE_MS = 5000
/** How many messages or plays the menu shows. */
const ITEMS = 50

type ServiceEntry = {
  service: string
  /** The entry's name; default: the service's name. */
  name?: string
  /** What the entry does; default: the service's summary. */
  about?: string
  /** The fields to ask for; default: all required fields except `own`. */
  ask?: Readonly<Record<string, 'must' | 'may'>>
  /** The fields that are set to the user's name without asking. */
  own?: readonly string[]
  /** If the service answers in pages: the command that shows older items. */
  older?: string
  /** Shows the reply; default: field by field. */
  show?(reply: Data): void
}

type Services = readonly KnownService[]

function serviceEntry(
  services: Services,
  { service: id, name = id, about, ask, own = ['user', 'src'], older, show: display = printReply }: ServiceEntry,
): Entry {
  const known = services.find((one) => one.name === id)!
  const isOwn = (field: Field): boolean => own.includes(field.name)
  const toAsk = inOrder(known.fields).flatMap((field) => {
    const need = ask === undefined ? (field.required && !isOwn(field) ? 'must' : undefined) : ask[field.name]
    return need === undefined ? [] : [{ field, need }]
  })
  return {
    name,
    about: about ?? known.summary,
    async run(context) {
      const data: Data = {}
      for (const field of known.fields) if (isOwn(field)) data[field.name] = context.user
      for (const { field, need } of toAsk) {
        const value = await askField(context, id, field, need === 'must')
        if (value === BACK) return
        if (value !== undefined) data[field.name] = value
      }
      if (older === undefined) return display(await context.client.call(id, data, { deadlineMs: DEADLINE_MS }))
      // A page may need a long scan, so it gets the usual deadline.
      const found = await readItems(context.client, id, { ...data, limit: ITEMS })
      display(found)
      if (found.next !== null) print(`these are the newest ${ITEMS}; ${commandName()} ${older} shows older ones`)
    },
  }
}

const BACK = Symbol('back')

/** @returns the value; undefined if an optional field was left out; BACK if the user wants to go back */
async function askField(context: MenuContext, id: string, field: Field, must: boolean): Promise<unknown> {
  const { isBuiltIn, whatIsWrong } = await import('../../../cluster/built-in.ts')
  const { name, description } = field
  const named = must && isBuiltIn(id) ? namedBy(name, id) : undefined
  if (named !== undefined) return (await askName(context, named)) ?? BACK
  const about = show(description === '' ? name : `${name}: ${description}`)
  const question = `${about} (Enter ${must ? 'goes back' : 'leaves it out'})`
  const answer = await context.prompter.ask(question, (text) => whatIsWrong(id, field, text))
  if (answer === null || (answer === '' && must)) return BACK
  return answer === '' ? undefined : readValue(field, answer)
}

/** Asks for something that exists. @returns its name; null if the user wants to go back */
async function askName({ client, prompter, user }: MenuContext, named: Named): Promise<string | null> {
  const names = await namesToOffer(client, named, user)
  if (names.length === 0) throw new Failure(`there are no ${named} yet`)
  const answer = await pick(prompter, named.replace(/s$/, ''), names)
  return answer !== null && named === 'tracks' ? String((await findTrack(client, answer)).id) : answer
}

const listen: Entry = {
  name: 'listen',
  about: 'Shows new messages of a channel, live.',
  async run(context) {
    const { client, prompter } = context
    const channel = await askName(context, 'channels')
    if (channel === null) return
    const ended = new AbortController()
    const ready = new AbortController()
    const following = followChannel(
      {
        client,
        from: 'last',
        show: (event) => print(describeEvent(event)),
        onReady: () => {
          print(`listening to ${show(channel)}; Enter ends`)
          ready.abort()
        },
        signal: ended.signal,
      },
      channel,
    )
    // `following` fails if there is no such channel.
    await Promise.race([aborted(ready.signal), following])
    try {
      await prompter.enter()
    } finally {
      ended.abort()
    }
    await following
  },
}

/** Also sets the user of all later requests. */
const login: Entry = {
  name: 'login',
  about: 'Logs you in, so that others can write to you.',
  async run(context) {
    const question = `your name (Enter: ${show(context.user)})`
    const answer = await context.prompter.ask(question)
    if (answer === null) return
    const user = answer === '' ? context.user : answer
    await context.client.call('login', { user }, { deadlineMs: DEADLINE_MS })
    context.user = user
    print(`you are now ${show(user)}`)
  },
}

const items = (reply: Data): Data[] => reply.items as Data[]
const showHistory = (reply: Data): void => {
  if (items(reply).length === 0) print('there are no messages')
  for (const item of items(reply)) print(describeEvent(item))
}
const showTracks = (reply: Data): void => printTracks(reply.tracks as Data[])
const showNames = (field: string) => (reply: Data) => {
  const names = reply[field] as string[]
  if (names.length === 0) print('none yet')
  else printReply({ [field]: names, ...(reply.next != null && { more: `${commandName()} ${field} lists all` }) })
}

const chatMenu = (services: Services): Menu => ({
  title: 'Chat',
  entries: [
    login,
    serviceEntry(services, { service: 'channels', show: showNames('channels') }),
    serviceEntry(services, { service: 'channel' }),
    serviceEntry(services, { service: 'publish' }),
    listen,
    serviceEntry(services, {
      service: 'history',
      ask: { channel: 'must' },
      own: [],
      older: 'history',
      show: showHistory,
    }),
    serviceEntry(services, { service: 'users', show: showNames('users') }),
    serviceEntry(services, { service: 'message' }),
    serviceEntry(services, {
      service: 'history',
      name: 'messages',
      about: 'Your direct messages.',
      ask: {},
      own: ['user'],
      older: 'history --user NAME',
      show: showHistory,
    }),
  ],
})

const musicMenu = (services: Services): Menu => ({
  title: 'Music',
  entries: [
    serviceEntry(services, { service: 'catalog', ask: { query: 'may', genre: 'may' }, show: printCatalog }),
    serviceEntry(services, { service: 'play' }),
    serviceEntry(services, { service: 'plays', older: 'plays', show: printPlays }),
    serviceEntry(services, { service: 'top', show: printTop }),
    serviceEntry(services, { service: 'playlist.list', name: 'playlists' }),
    serviceEntry(services, { service: 'playlist.get', name: 'show', show: showTracks }),
    serviceEntry(services, { service: 'playlist.create', name: 'create' }),
    serviceEntry(services, { service: 'playlist.add', name: 'add' }),
    serviceEntry(services, { service: 'playlist.remove', name: 'remove' }),
    serviceEntry(services, { service: 'playlist.delete', name: 'delete' }),
    serviceEntry(services, { service: 'profile.get', name: 'profile' }),
    serviceEntry(services, {
      service: 'profile.set',
      name: 'set profile',
      ask: { about: 'may', city: 'may', genre: 'may' },
    }),
  ],
})

async function pluginMenu(services: Services): Promise<Menu> {
  const { isBuiltIn } = await import('../../../cluster/built-in.ts')
  const entries = services
    .filter(({ name }) => !isBuiltIn(name))
    .map(({ name, fields }) => {
      const asked = fields.filter((field) => field.name !== 'user')
      const ask = Object.fromEntries(asked.map((field) => [field.name, field.required ? 'must' : 'may'] as const))
      return serviceEntry(services, { service: name, ask, own: ['user'] })
    })
  return { title: entries.length === 0 ? 'No plug-ins were found' : 'Plug-ins', entries }
}

export const topMenu = (services: Services): Menu => ({
  title: 'What would you like to do?',
  entries: [
    serviceEntry(services, { service: 'sum' }),
    serviceEntry(services, { service: 'mean' }),
    serviceEntry(services, { service: 'search' }),
    serviceEntry(services, { service: 'info' }),
    { name: 'chat', about: 'Channels, messages, users.', menu: () => chatMenu(services) },
    { name: 'music', about: 'The catalogue, plays, playlists, profiles.', menu: () => musicMenu(services) },
    {
      name: 'plug-ins',
      about: `Your own services: ${packageFile('docs/guide/plug-ins.md')}.`,
      menu: () => pluginMenu(services),
    },
  ],
})

export type MenuContext = { client: Client; prompter: Prompter; user: string }

/** An entry runs something, or opens another menu. */
export type Entry = { name: string; about: string } & (
  | { run(context: MenuContext): Promise<void> }
  | { menu(): Menu | Promise<Menu> }
)

export type Menu = { title: string; entries: readonly Entry[] }
