/** What an operator does on the first day: nothing, or what the checklist for production says, with a fallback. */
import { readFileSync } from 'node:fs'

export const SETUPS = ['defaults', 'checklist'] as const
export type Setup = { name: (typeof SETUPS)[number]; env: Record<string, string>; commands: string[] }

const CHECKLIST = new URL('../../../docs/operate/production.md', import.meta.url)
/** It also ends what the defaults keep for ever, such as the chat. */
const FALLBACK = 'keep --fallback 3d'
const CHANGE_NOTHING = ['doctor', 'storage']

export function readSetup(name: Setup['name']): Setup {
  const text = name === 'checklist' ? readFileSync(CHECKLIST, 'utf8') : ''
  const variables = [...text.matchAll(/`([A-Z_]+)=([^`]+)`/g)].map(([, variable, value]) => [variable, value])
  const commands = [...text.matchAll(/(?<=`\.\/compasso\s)[^`]+|(?<=^ *\.\/compasso )[^#\n]+/gm)]
    .map(([command]) => command.trim())
    .filter((command) => !CHANGE_NOTHING.includes(command))
  return { name, env: Object.fromEntries(variables), commands: name === 'checklist' ? [FALLBACK, ...commands] : [] }
}
