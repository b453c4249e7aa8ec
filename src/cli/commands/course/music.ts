/** The commands for music: `catalog`, `play`, `plays`, `hits`. */

import type { Command } from 'commander'
import type { Client, Data } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { readItems } from '../../cluster/pages.ts'
import { userOption, withClient } from '../../cluster/session.ts'
import { Failure } from '../../failure.ts'
import { JSON_OPTION, print, printJson, printTable, say } from '../../terminal/output.ts'
import { show, timeOf } from '../../terminal/reply.ts'
import { readPosition, sayNext } from '../history.ts'

/** Checks the limit as the servers do. */
const readLimit = wholeBetween(1, LIMITS.historyItems)
export const readHitsLimit = wholeBetween(1, 100)

type Options = { user: string; genre?: string; limit?: number; before?: number; json?: true }

export function addMusic(program: Command): void {
  addCatalog(program)
  addPlay(program)
  addPlays(program)
  addHits(program)
}

function addCatalog(program: Command): void {
  program
    .command('catalog')
    .description('List all tracks of the catalogue, or search it.')
    .argument('[words...]', 'words from title and artist; case and accents do not matter')
    .option('--genre <genre>', 'only this genre')
    .option('-n, --limit <number>', 'the maximum number of tracks', readLimit)
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      '\nExamples:\n  ./compasso catalog\n  ./compasso catalog lua --genre fado\n  ./compasso catalog --json',
    )
    .action(async (words: string[], { json, ...asked }: Omit<Options, 'user'>) => {
      const query = words.length === 0 ? {} : { query: words.join(' ') }
      const reply = await withClient((client) => client.call('catalog', { ...query, ...asked } as Data))
      if (json === true) printJson(reply)
      else printCatalog(reply)
    })
}

const PLAY_HELP = `
Name a track by its id, which catalog shows, or by words from its title and artist that match no other track.

Examples:
  ./compasso play espevitado
  ./compasso play gaivota de papel --user ana
`

function addPlay(program: Command): void {
  program
    .command('play')
    .description('Play a track: adds it to your plays, and counts it for hits.')
    .argument('<track...>', 'its id, or words from its title and artist')
    .option(...userOption())
    .option(...JSON_OPTION)
    .addHelpText('after', PLAY_HELP)
    .action((words: string[], { user, json }: Options) =>
      withClient(async (client) => {
        const track = await findTrack(client, words.join(' '))
        const reply = await client.call('play', { user, track: String(track.id) })
        if (json === true) printJson(reply)
        else print(`♪ ${show(track.title)} — ${show(track.artist)}`)
      }),
    )
}

function addPlays(program: Command): void {
  program
    .command('plays')
    .description('List the tracks that a user has played, the newest last.')
    .option(...userOption())
    .option('-n, --limit <number>', 'the maximum number of plays', readLimit, 20)
    .option('--before <position>', 'the newest plays before this position', readPosition)
    .option('--json', 'print JSON: {"items": […], "next": …}')
    .addHelpText('after', '\nExamples:\n  ./compasso plays\n  ./compasso plays --user ana --limit 5 --json')
    .action(async ({ limit = 20, json, ...asked }: Options) => {
      const found = await withClient((client) => readItems(client, 'plays', { ...asked, limit }))
      if (json === true) return printJson(found)
      if (found.items.length === 0 && asked.before !== undefined) return say('there are no older plays')
      printPlays(found)
      sayNext(found, 'plays')
    })
}

function addHits(program: Command): void {
  program
    .command('hits')
    .description('List the most played tracks.')
    .option('-n, --limit <number>', 'the maximum number of tracks', readHitsLimit, 10)
    .option(...JSON_OPTION)
    .addHelpText('after', '\nExamples:\n  ./compasso hits\n  ./compasso hits --limit 3 --json')
    .action(({ limit = 10, json }: Options) => showHits(limit, json === true))
}

export async function showHits(limit: number, json: boolean): Promise<void> {
  const reply = await withClient((client) => client.call('top', { limit }))
  if (json) printJson(reply)
  else printTop(reply)
}

export function printCatalog(reply: Data): void {
  const tracks = reply.tracks as Data[]
  printTracks(tracks)
  if (Number(reply.total) > tracks.length)
    say(
      `these are ${tracks.length} of ${reply.total} tracks — ${commandName()} catalog --limit ${reply.total} lists all`,
    )
}

export function printPlays(reply: Data): void {
  const plays = reply.items as Data[]
  if (plays.length === 0) return say('this user has not played anything yet')
  printTable(
    ['position', 'time', 'track'],
    plays.map(({ n, time, timestamp, track }) => [Number(n), timeOf(time ?? timestamp), String(track)]),
  )
}

export function printTop(reply: Data): void {
  const tracks = reply.tracks as Data[]
  if (tracks.length === 0) return say('nobody has played anything yet')
  printTable(
    ['plays', 'id', 'title', 'artist'],
    tracks.map(({ plays, id, title, artist }) => [Number(plays), String(id), String(title), String(artist)]),
  )
}

export function printTracks(tracks: readonly Data[]): void {
  if (tracks.length === 0) return say('there are no tracks')
  const rows = tracks.map(({ id, title, artist, genre, year, seconds }) => [
    ...[id, title, artist, genre, year].map(String),
    length(Number(seconds)),
  ])
  printTable(['id', 'title', 'artist', 'genre', 'year', 'length'], rows)
}

/** Seconds as m:ss. */
const length = (seconds: number): string => `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`

const SHOWN = 5

/** Finds a track by its id, or by words from its title and artist. @throws {Failure} if no track or several tracks match */
export async function findTrack(client: Client, text: string): Promise<Data> {
  const { tracks: all } = await client.call('catalog', { limit: 1000 })
  const exact = (all as Data[]).find(({ id, title }) => id === text || title === text.normalize())
  if (exact !== undefined) return exact
  const { tracks } = await client.call('catalog', { query: text, limit: SHOWN + 1 })
  const found = tracks as Data[]
  if (found.length === 1) return found[0]!
  const names = found.slice(0, SHOWN).map(({ id, title }) => `${id} (${title})`)
  if (names.length === 0)
    throw new Failure(`no track matches ${JSON.stringify(text)} — ${commandName()} catalog lists all tracks`)
  const more = found.length > SHOWN ? ', …' : ''
  throw new Failure(`several tracks match ${JSON.stringify(text)}: ${names.join(', ')}${more} — give the id`)
}
