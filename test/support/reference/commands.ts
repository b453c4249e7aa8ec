/** docs/reference/commands.md: the help of every command. */
import type { Command, Option } from 'commander'
import { COMMON_HELP, createProgram } from '../../../src/cli/program.ts'
import { linked } from './links.ts'
import { code, fenced, page, table, wrap } from './markdown.ts'
import { type CommonRows, commonRows } from './repeats.ts'

const pathOf = (command: Command): string =>
  command.parent === null ? '' : `${pathOf(command.parent)} ${command.name()}`.trim()

const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)]

export async function renderCommands(): Promise<string> {
  const { commands } = await createProgram()
  const groups = [...new Set(commands.map((command) => command.helpGroup()))]
  const membersOf = (group: string): Command[] => commands.filter((command) => command.helpGroup() === group)
  const common = commonRows(commands.flatMap(withSubcommands).flatMap(optionRows))
  return page('the help texts in src/cli', 'Commands', [
    wrap(`This page has the text that each command prints with \`--help\`. Run \`./compasso\` in a checkout, or
      \`docker compose exec ref compasso\` under Docker. Exit codes and formats are
      [common to all commands](#common-to-all-commands).`),
    ...groups.flatMap((group) => [`**${group}**`, index(membersOf(group))]),
    '## Common to all commands',
    ...notes(COMMON_HELP),
    '## Common options',
    'A command takes those of these options that its usage line names.',
    table(['option', 'meaning'], common.rows),
    ...commands.flatMap((command) => section(command, '##', common)),
  ])
}

const link = (command: Command): string => `[${code(pathOf(command))}](#${pathOf(command).replaceAll(' ', '-')})`

const index = (commands: readonly Command[]): string =>
  table(
    ['command', 'purpose'],
    commands.map((one) => [link(one), linked(one.description())]),
  )

function optionRows(command: Command): string[][] {
  // The default user is whoever runs the command, so it differs between machines.
  const meaningOf = (option: Option): string =>
    option.long === '--user' && option.defaultValue !== undefined
      ? `${option.description} (default: your login or local user name)`
      : command.createHelp().optionDescription(option)
  return command.options.filter(({ hidden }) => !hidden).map((one) => [code(one.flags), linked(meaningOf(one))])
}

/** If a subcommand shares three or more options with an earlier one, a single row refers to those. */
function shortOptionRows(command: Command, common: CommonRows): string[][] {
  const rows = optionRows(command).filter((row) => !common.has(row))
  const siblings = command.parent!.parent === null ? [] : command.parent!.commands
  for (const earlier of siblings.slice(0, siblings.indexOf(command))) {
    const known = new Set(optionRows(earlier).map(String))
    const shared = rows.filter((row) => known.has(String(row)))
    if (shared.length < 3) continue
    const flags = shared.map(([flag]) => flag).join(', ')
    return [...rows.filter((row) => !shared.includes(row)), [flags, `as for ${link(earlier)}`]]
  }
  return rows
}

/** The usage line names the command's common options, and keeps `[options]` if it has others. */
function usage(command: Command, common: CommonRows): string {
  const rows = optionRows(command)
  const named = rows.filter(common.has).map(([flags]) => ` [${flags!.replaceAll('`', '').replace(/^-\w, /, '')}]`)
  const others = named.length < rows.length ? ' [options]' : ''
  return command
    .createHelp()
    .commandUsage(command)
    .replace(' [options]', named.join('') + others)
}

function section(command: Command, heading: string, common: CommonRows): string[] {
  const help = command.createHelp()
  const rows = [
    ...command.registeredArguments.map((one) => [code(one.name()), linked(help.argumentDescription(one))]),
    ...shortOptionRows(command, common),
  ].filter(([, meaning]) => meaning !== '')
  return [
    `${heading} ${pathOf(command)}`,
    wrap(linked(command.description())),
    fenced('text', usage(command, common)),
    rows.length > 0 ? table(['argument or option', 'meaning'], rows) : '',
    command.commands.length > 0 ? index(command.commands) : '',
    ...notes(addedHelp(command)),
    ...command.commands.flatMap((one) => section(one, `${heading}#`, common)),
  ]
}

/** The text of `addHelpText` as it is written, before it is adapted to a terminal and an installation. */
function addedHelp(command: Command): string {
  const pieces: string[] = []
  command.helpInformation = () => ''
  command.configureOutput({ writeOut: (piece) => pieces.push(piece) }).outputHelp()
  return pieces.join('')
}

/** Two spaces mark a line as an example or as a row of a table, which keeps its layout. Other lines are prose. */
const notes = (text: string): string[] =>
  text
    .split(/((?:^.* {2}.*\n?)+)/m)
    .flatMap((part) =>
      part.includes('  ')
        ? fenced('text', part.trimEnd().replace(/^ {2}/gm, ''))
        : part.split('\n\n').map((paragraph) => wrap(linked(paragraph))),
    )
