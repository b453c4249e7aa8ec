/** The pages of docs/reference that come from the code. Each must be the same on every machine and in every folder. */
import { join } from 'node:path'

export const PAGES: Readonly<Record<string, () => string | Promise<string>>> = {}

export const fileOf = (name: string): string => join(import.meta.dirname, '../../../../docs/reference', `${name}.md`)
