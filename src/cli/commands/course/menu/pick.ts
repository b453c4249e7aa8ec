/** Lets the user choose a name by its number, from a list that fits the screen. */
import { table } from '../../../../platform/text/table.ts'
import { widest } from '../../../../platform/text/width.ts'
import { print } from '../../../terminal/output.ts'
import { show } from '../../../terminal/reply.ts'
import type { Prompter } from './prompter.ts'

const PAGE_ROWS = 18
const USUAL_COLUMNS = 80
/** The columns for the number before a name, and for the gaps. */
const AROUND_NAME = 7
const MORE = '+'

/** @returns the chosen name, or whatever else was typed; null if the user wants to go back */
export async function pick(prompter: Prompter, what: string, names: readonly string[]): Promise<string | null> {
  const cells = names.map((name, index) => `${String(index + 1).padStart(4)} ${show(name)}`)
  const width = widest(names) + AROUND_NAME
  const perRow = Math.max(1, Math.floor((process.stdout.columns || USUAL_COLUMNS) / width))
  const pages = inGroups(inGroups(cells, perRow), PAGE_ROWS)
  const question = `${what}: a number or a name (${pages.length > 1 ? `${MORE} shows more, ` : ''}Enter goes back)`
  const check = (text: string): string | null =>
    /^\d+$/.test(text) && chosen(text) === undefined && !names.includes(text)
      ? `type a number from 1 to ${names.length}, or a name`
      : null
  const chosen = (text: string): string | undefined => (/^\d+$/.test(text) ? names[Number(text) - 1] : undefined)
  for (let page = 0; ; page = (page + 1) % pages.length) {
    print(table(pages[page]!).join('\n'))
    const answer = await prompter.ask(question, check)
    if (answer === null || answer === '') return null
    if (answer !== MORE) return chosen(answer) ?? answer
  }
}

const inGroups = <T>(items: readonly T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, index) => items.slice(index * size, (index + 1) * size))
