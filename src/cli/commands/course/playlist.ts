/** `compasso playlist …`: manages a user's playlists. */

import type { Command } from 'commander'
import type { Data } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { request, userOption, withClient } from '../../cluster/session.ts'
import { JSON_OPTION, print, printJson, printTable, say } from '../../terminal/output.ts'
import { timeOf } from '../../terminal/reply.ts'
import { findTrack, printTracks } from './music.ts'

type Options = { user: string; json?: true }

const HELP = `
Name a track by its id, which catalog shows, or by words from its title and artist that match no other track.

Examples:
  ./compasso playlist create evening
  ./compasso playlist add evening espevitado
  ./compasso playlist add evening gaivota de papel
  ./compasso playlist show evening
  ./compasso playlist list --user ana --json
`

export function addPlaylist(program: Command): void {
  const playlist = program
    .command('playlist')
    .description('Create, change and show playlists.')
    .addHelpText('after', HELP)
  addList(playlist)
  addShow(playlist)
  addNamed(playlist, 'create', 'Create an empty playlist.', 'has been created')
  addNamed(playlist, 'delete', 'Delete a playlist.', 'has been deleted')
  addTrackCommand(playlist, 'add', 'Add a track to the end of a playlist.', 'to')
  addTrackCommand(playlist, 'remove', 'Remove a track from a playlist.', 'from')
}

const example = (line: string): string =>
  `\nExamples:\n  ./compasso playlist ${line}\n  ./compasso playlist ${line} --user ana --json`

const addSubcommand = (playlist: Command, verb: string, description: string, line: string): Command =>
  playlist
    .command(verb)
    .description(description)
    .option(...userOption())
    .option(...JSON_OPTION)
    .addHelpText('after', example(line))

function addList(playlist: Command): void {
  addSubcommand(playlist, 'list', "List a user's playlists.", 'list').action(async ({ user, json }: Options) => {
    const reply = await request('playlist.list', { user })
    if (json === true) return printJson(reply)
    const lists = reply.playlists as Data[]
    if (lists.length === 0) return say(`${user} has no playlists — ${commandName()} playlist create NAME`)
    printTable(
      ['playlist', 'tracks', 'created'],
      lists.map(({ name, tracks, created }) => [String(name), Number(tracks), timeOf(created)]),
    )
  })
}

function addShow(playlist: Command): void {
  addSubcommand(playlist, 'show', 'Show the tracks of a playlist.', 'show evening')
    .argument('<playlist>')
    .action(async (name: string, { user, json }: Options) => {
      const reply = await request('playlist.get', { user, name })
      if (json === true) printJson(reply)
      else printTracks(reply.tracks as Data[])
    })
}

function addNamed(playlist: Command, verb: 'create' | 'delete', description: string, done: string): void {
  addSubcommand(playlist, verb, description, `${verb} evening`)
    .argument('<playlist>')
    .action(async (name: string, { user, json }: Options) => {
      const reply = await request(`playlist.${verb}`, { user, name })
      if (json === true) printJson(reply)
      else print(`playlist ${escapeControls(name)} of ${escapeControls(user)} ${done}`)
    })
}

function addTrackCommand(playlist: Command, verb: 'add' | 'remove', description: string, preposition: string): void {
  addSubcommand(playlist, verb, description, `${verb} evening espevitado`)
    .argument('<playlist>', "the playlist's name")
    .argument('<track...>', 'its id, or words from its title and artist')
    .action((name: string, words: string[], { user, json }: Options) =>
      withClient(async (client) => {
        const { id, title } = await findTrack(client, words.join(' '))
        const reply = await client.call(`playlist.${verb}`, { user, name, track: String(id) })
        const past = verb === 'add' ? 'added' : 'removed'
        if (json === true) printJson(reply)
        else print(`${past} ${escapeControls(String(title))} ${preposition} ${escapeControls(name)}`)
      }),
    )
}
