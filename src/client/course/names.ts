/** The names, channels and texts of the automatic clients. Names and channels are the same at every start. */
import { createHash } from 'node:crypto'

const FIRST = ['ana', 'bento', 'clara', 'davi', 'elis', 'franco', 'gal', 'heitor', 'iara', 'joana', 'luiz', 'nara']
const OPENINGS = ['Listen to', 'I keep coming back to', 'Does anybody know', 'Nothing beats', 'Tonight:', 'Who plays']
const WORKS = ['Carinhoso', 'Wave', 'Asa Branca', 'Construção', 'Águas de Março', 'Brasileirinho', 'Odeon', 'Retrato']
const CLOSINGS = ['slowly', 'in three four', 'on a seven-string guitar', 'the way it was recorded', 'again', 'by ear']

export type Random = () => number

export const pick = <T>(items: readonly T[], random: Random): T => items[Math.floor(random() * items.length)]!

/** The only channels that bots use. ZeroMQ matches topics by their beginning, so none begins like a person's. */
export const BOT_CHANNELS: readonly string[] = ['choro', 'samba', 'bossa', 'forro', 'frevo'].map((one) => `bots-${one}`)

/** The user of the bot with this number, from 1: bot-ana, bot-bento … bot-nara, bot-ana-2 … */
export function botName(number: number): string {
  const round = Math.ceil(number / FIRST.length)
  return `bot-${FIRST[(number - 1) % FIRST.length]}${round === 1 ? '' : `-${round}`}`
}

const BOT_NAME = new RegExp(`^bot-(${FIRST.join('|')})(-\\d+)?$`)

export const isBotName = (user: string): boolean => BOT_NAME.test(user)

/** A number for a bot that was given none. It is above those of a launcher or Compose, and follows from the place. */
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
