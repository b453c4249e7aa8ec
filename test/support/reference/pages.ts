/** The pages of docs/reference that come from the code. Each must be the same on every machine and in every folder. */
import { join } from 'node:path'
import { renderCommands } from './commands.ts'
import { renderMetrics } from './metrics.ts'
import { renderVariables } from './variables.ts'

export const PAGES: Readonly<Record<string, () => string | Promise<string>>> = {
  commands: renderCommands,
  metrics: renderMetrics,
  variables: renderVariables,
}

export const fileOf = (name: string): string => join(import.meta.dirname, '../../../../docs/reference', `${name}.md`)
