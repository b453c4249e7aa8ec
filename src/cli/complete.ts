/** Finds the words that Tab offers, in a shell and at the prompt. Names come from the running cluster. */
import type { Command, Option } from 'commander'
import { escapeControls } from '../platform/text/controls.ts'
import { inOrder } from './cluster/fields.ts'
import { allServices } from './cluster/services.ts'
import { defaultUser, withClient } from './cluster/session.ts'
import { namedBy, namesToOffer } from './names.ts'

/** `files` where a path belongs: shells complete those better. */
type Offer = readonly string[] | 'files'

/** @param words the command line without `compasso`; the last word is the one to complete, and may be empty */
export async function complete(program: Command, words: readonly string[]): Promise<Offer> {
  const current = words.at(-1) ?? ''
  // Tab must not print errors. Without a cluster, there are no names.
  const offer = await offerAt(placeAfter(program, words.slice(0, -1)), current).catch((): Offer => [])
  if (offer === 'files') return offer
  // An accent may be typed, or stored, as a character of its own.
  const fits = (word: string): boolean => word.startsWith(current) || word.normalize().startsWith(current.normalize())
  return offer.filter((word) => fits(word) && word === escapeControls(word))
}

type CursorContext = {
  command: Command
  /** The arguments that the command has got so far. */
  given: string[]
  /** The option whose value comes next. */
  option: Option | undefined
  user: string
  /** Whether an option of `keep` stands for its first argument. */
  isWithoutChannel: boolean
}

function placeAfter(program: Command, words: readonly string[]): CursorContext {
  const place: CursorContext = {
    command: program,
    given: [],
    option: undefined,
    user: defaultUser(),
    isWithoutChannel: false,
  }
  for (const word of words[0] === 'help' ? words.slice(1) : words) {
    const { command, option } = place
    const subcommand = command.commands.find((one) => one.name() === word)
    place.isWithoutChannel ||= command.name() === 'keep' && (word === '--default' || word === '--file')
    if (option !== undefined) {
      if (option.name() === 'user') place.user = word
      place.option = undefined
    } else if (/^-\D/.test(word))
      place.option = command.options.find(({ long, short, required }) => required && (word === long || word === short))
    else if (subcommand !== undefined) place.command = subcommand
    else place.given.push(word)
  }
  return place
}

const PATH = /\b(file|directory|folder)\b/

async function offerAt(
  { command, given, option, user, isWithoutChannel }: CursorContext,
  current: string,
): Promise<Offer> {
  const help = command.createHelp()
  if (option !== undefined) return option.argChoices ?? (PATH.test(option.flags) ? 'files' : names(option.name(), user))
  if (current.startsWith('-')) return help.visibleOptions(command).flatMap(({ long }) => long ?? [])
  if (command.commands.length > 0) return given.length > 0 ? [] : help.visibleCommands(command).map((one) => one.name())
  if (command.name() === 'call') return offerForCall(given, user)
  if (command.name() === 'keep' && given.length + Number(isWithoutChannel) === 1) return ['forever']
  if (isWithoutChannel) return []
  const all = command.registeredArguments
  const argument = all[given.length] ?? all.find(({ variadic }) => variadic)
  if (argument === undefined) return []
  return PATH.test(argument.name()) ? 'files' : (argument.argChoices ?? names(argument.name(), user))
}

/** Offers the services; then the names that fit the next field, and `field=` for the fields that are left. */
async function offerForCall([service, ...values]: readonly string[], user: string): Promise<Offer> {
  const services = await allServices()
  if (service === undefined) return services.map(({ name }) => name)
  const left = inOrder(services.find(({ name }) => name === service)?.fields ?? [])
    .filter(({ name }) => !values.some((value) => value.startsWith(`${name}=`)))
    .slice(values.filter((value) => !value.includes('=')).length)
  const fitting = await names(left[0]?.name ?? '', user, service).catch(() => [])
  return [...fitting, ...left.map(({ name }) => `${name}=`)]
}

async function names(of: string, user: string, service?: string): Promise<string[]> {
  const named = namedBy(of, service)
  return named === undefined ? [] : withClient((client) => namesToOffer(client, named, user), { quiet: true })
}
