/**
 * The user names, channels and message texts of the bots, which are automatic chat clients. A bot's name follows from
 * its number, so it is the same at every start. The prefixes `bot-` and `bots-` keep the bots apart from real users and
 * their channels. The texts are random sentences about Brazilian music.
 */
import { createHash } from 'node:crypto'

const NAMES = ['ana', 'bento', 'clara', 'davi', 'elis', 'franco', 'gal', 'heitor', 'iara', 'joana', 'luiz', 'nara']
const OPENINGS = ['Listen to', 'I keep coming back to', 'Does anybody know', 'Nothing beats', 'Tonight:', 'Who plays']
const WORKS = ['Carinhoso', 'Wave', 'Asa Branca', 'Construção', 'Águas de Março', 'Brasileirinho', 'Odeon', 'Retrato']
const CLOSINGS = ['slowly', 'in three four', 'on a seven-string guitar', 'the way it was recorded', 'again', 'by ear']

export type Random = () => number

export const pick = <T>(items: readonly T[], random: Random): T => items[Math.floor(random() * items.length)]!

/** The only channels that bots use. ZeroMQ matches topics by prefix, so none may begin like a channel of real users. */
export const BOT_CHANNELS: readonly string[] = ['choro', 'samba', 'bossa', 'forro', 'frevo'].map(
  (genre) => `bots-${genre}`,
)

/** The user name of the bot with this number, counted from 1: bot-ana, bot-bento … bot-nara, bot-ana-2 … */
export function botName(number: number): string {
  const round = Math.ceil(number / NAMES.length)
  return `bot-${NAMES[(number - 1) % NAMES.length]}${round === 1 ? '' : `-${round}`}`
}

const BOT_NAME = new RegExp(`^bot-(${NAMES.join('|')})(-\\d+)?$`)

export const isBotName = (user: string): boolean => BOT_NAME.test(user)

/**
 * Derives a number from a bot's host and port, if it was given none. It is above those that a launcher or Compose
 * gives.
 */
export const numberAt = (host: string, port: number): number =>
  1000 + (createHash('sha256').update(`${host}:${port}`).digest().readUInt32BE() % 10_000_000)

export const randomText = (random: Random): string =>
  `${pick(OPENINGS, random)} ${pick(WORKS, random)}, ${pick(CLOSINGS, random)}`

/** Picks up to `count` different items. */
export function sample<T>(items: readonly T[], count: number, random: Random): T[] {
  const rest = [...items]
  const taken: T[] = []
  while (taken.length < count && rest.length > 0) taken.push(...rest.splice(Math.floor(random() * rest.length), 1))
  return taken
}
