/** Answers words that people expect to be commands, but that are none. */
import { commandName, resetCommand, startCommand } from '../platform/base/installation.ts'
import { closest } from '../protocol/closest.ts'
import { commandNames } from './program.ts'

/** A command, and the words that people try for it. */
export const OTHER_WORDS: Readonly<Record<string, string>> = {
  start: 'up run launch',
  status: 'ps state servers cluster',
  doctor: 'health check diagnose ping',
  verify: 'diff compare',
  top: 'stats metrics monitor',
  'logs export': 'export dump csv',
  backup: 'snapshot save',
  restore: 'recover import',
  storage: 'du df disk size usage',
  keep: 'retention retain ttl expire prune trim',
  erase: 'gdpr lgpd redact',
  publish: 'say send post pub write',
  message: 'dm msg whisper tell',
  tail: 'subscribe sub listen follow watch join',
  history: 'read messages',
  channels: 'list ls rooms',
  channel: 'create new',
  users: 'user',
  who: 'online whoami',
  login: 'register signup signin',
  password: 'passwd',
  'queue jobs': 'jobs',
  work: 'worker consume',
  catalog: 'tracks songs music',
  'playlist list': 'playlists',
  call: 'services rpc request',
  'call sum': 'sum',
  'call mean': 'mean',
  'call search': 'search',
  'call info': 'info',
  'help all': 'commands man ?',
}

const stopping = (): string => `press Ctrl-C where ${startCommand()} runs`
const deleting = (): string =>
  `${commandName()} erase removes a message, a channel or a user — ${commandName()} keep limits what a channel keeps, ` +
  `${commandName()} playlist delete removes a playlist`
const logging = (): string =>
  `the log is the output of ${startCommand()}; with Docker, run docker compose logs -f — ` +
  `${commandName()} logs export writes the stored events`

/** Words for which there is no command, and how it is done. */
const ADVICE: readonly [words: string, advice: () => string][] = [
  ['stop down kill shutdown halt', () => `to stop the cluster, ${stopping()}; with Docker, run docker compose down`],
  ['restart reload', () => `${stopping()}, and start it again; with Docker, run docker compose restart`],
  ['delete remove rm del', deleting],
  ['wipe clean clear purge', () => `${resetCommand()} wipes a stopped cluster, ${commandName()} erase a channel`],
  ['log', logging],
  ['console open ui web dashboard', () => 'the console is a web page, by default at http://127.0.0.1:8080'],
  ['exit quit', () => 'it leaves the prompt, which is not open'],
]

const has = (words: string, word: string): boolean => words.split(' ').includes(word)

/** The line for a command line that is a known or likely mistake; null for any other. */
export function explainGuess(words: readonly string[]): string | null {
  const [typed, second, third] = words[0] === 'help' ? words.slice(1) : words
  if (typed === undefined || typed.startsWith('-')) return null
  if (!commandNames().includes(typed)) return explainUnknown(typed)
  if (words[0] === 'help' || words.includes('--help') || words.includes('-h')) return null
  if (typed === 'logs') return closest(second ?? '', ['export', 'help']) === undefined ? logging() : null
  const negative = typed === 'keep' ? words.find((word) => /^-\d/.test(word)) : undefined
  if (negative !== undefined) return `'${negative}' is not an age or a size — it must be more than 0`
  if (typed !== 'channel' && typed !== 'users' && typed !== 'channels') return null
  // `channel delete` alone creates a channel of that name.
  const hasName = typed !== 'channel' || (third !== undefined && !third.startsWith('-'))
  return words.includes('--delete') || (hasName && has('delete remove rm', second ?? '')) ? deleting() : null
}

function explainUnknown(typed: string): string {
  const word = typed.toLowerCase()
  const unknown = `unknown command '${typed}'`
  const advice = ADVICE.find(([words]) => has(words, word))?.[1]
  if (advice !== undefined) return `${unknown} — ${advice()}`
  const meant =
    Object.entries(OTHER_WORDS).find(([, words]) => has(words, word))?.[0] ??
    closest(word, commandNames()) ??
    commandNames().find((name) => word.length >= 3 && name.startsWith(word))
  return `${unknown}${meant === undefined ? '' : ` (Did you mean ${meant}?)`} — ${commandName()} --help`
}
