/** `compasso menu`: offers the services in a numbered menu, for users who do not want to remember commands. */

import type { Command } from 'commander'
import { CallError } from '../../../../client/error.ts'
import { loadConfig } from '../../../../platform/config/config.ts'
import { escapeControls } from '../../../../platform/text/controls.ts'
import { requireProcess } from '../../../cluster/down.ts'
import { allServices } from '../../../cluster/services.ts'
import { defaultUser, withClient } from '../../../cluster/session.ts'
import { Failure, hintFor } from '../../../failure.ts'
import { fitTable } from '../../../terminal/fit.ts'
import { print } from '../../../terminal/output.ts'
import type { Entry, Menu, MenuContext } from './entries.ts'
import { createPrompter, EndOfInput } from './prompter.ts'

const HELP = `
Type a number or the name next to it, then Enter. Enter alone, 0 or Escape goes back; Ctrl-C leaves at any time. The menu
asks for the values that a service needs, and checks them before it sends the request.

Examples:
  ./compasso menu
  ./compasso menu --user ana
  printf '%s\\n' 1 10 5 0 | ./compasso menu
`

export function addMenu(program: Command): void {
  program
    .command('menu')
    .description('Use the services from a numbered menu: sum, mean, search, info, chat, music, plug-ins.')
    .option('-u, --user <name>', 'your name', defaultUser())
    .addHelpText('after', HELP)
    .action(({ user }: { user: string }) =>
      withClient(
        async (client) => {
          const { topMenu } = await import('./entries.ts')
          const menu = topMenu(await allServices())
          const prompter = createPrompter()
          try {
            print(`Compasso at ${loadConfig().brokerUrls.join(', ')} — you are ${escapeControls(user)}`)
            await show({ client, prompter, user }, menu, 'leave')
            print('Bye')
          } catch (error) {
            if (!(error instanceof EndOfInput)) throw error
          } finally {
            prompter.close()
          }
        },
        { proxy: true },
      ),
    )
}

/**
 * Asks for choices until the user goes back. The entries are not printed again after an answer, which they would push off the
 * screen.
 * @param back the label of entry 0
 */
async function show(context: MenuContext, menu: Menu, back: string): Promise<void> {
  printMenu(menu, back)
  for (;;) {
    const answer = await context.prompter.ask('Your choice (? shows the menu)', (text) => checkChoice(menu, text))
    const entry = answer === null ? undefined : choose(menu, answer)
    if (answer === '?') printMenu(menu, back)
    else if (entry === undefined) return
    else if ('run' in entry) await attempt(context, entry)
    else {
      await show(context, await entry.menu(), 'back')
      printMenu(menu, back)
    }
  }
}

function printMenu({ title, entries }: Menu, back: string): void {
  const rows = entries.map(({ name, about }, index) => ['', index + 1, escapeControls(name), escapeControls(about)])
  print(['', title, ...fitTable([...rows, ['', 0, back, '']]), ''].join('\n'))
}

/** @returns the chosen entry; undefined for 0 and for an empty answer, which go back */
function choose({ entries }: Menu, text: string): Entry | undefined {
  return entries.find(({ name }, index) => text === String(index + 1) || text.toLowerCase() === name)
}

function checkChoice(menu: Menu, text: string): string | null {
  if (text === '0' || text === '?' || choose(menu, text) !== undefined) return null
  return `type a number from 0 to ${menu.entries.length}, or a name from the list`
}

/** Runs an entry. Prints an error instead of throwing it, so that the menu continues. */
async function attempt(
  context: MenuContext,
  entry: Entry & { run(context: MenuContext): Promise<void> },
): Promise<void> {
  try {
    await requireProcess('broker', loadConfig())
    await entry.run(context)
  } catch (error) {
    if (error instanceof Failure) print(`✗ ${escapeControls(error.message)}`)
    else if (error instanceof CallError)
      print(`✗ ${escapeControls([error.description, hintFor(error)].filter(Boolean).join(' — '))}`)
    else throw error
  }
}
