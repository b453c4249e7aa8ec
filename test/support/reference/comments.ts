/** Reads the doc comments of tables in the source, which the formatter keeps at one entry to a line. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const root = join(import.meta.dirname, '../../../..')

export const readSource = (file: string): string => readFileSync(join(root, file), 'utf8')

export const readSources = (folder: string): string[] =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(ts|py)$/.test(file))
    .map((file) => readSource(join(folder, file)))

/** The text between a comment's delimiters, without the stars in its margin. */
export const unstarred = (comment: string): string => comment.replace(/^ *\* ?/gm, '').trim()

/** `path` has the keys that lead to the entry, and `section` is the last `//` comment above it. */
export type Entry = { path: string[]; text: string; section: string | undefined }

/**
 * The entries of an exported object, list of texts or union of texts.
 * @throws if an entry has no doc comment
 */
export function entriesOf(source: string, name: string): Entry[] {
  const body = new RegExp(`^export \\w+ ${name} =.*\\n((?: .*\\n|\\n)+)`, 'm').exec(source)?.[1]
  if (body === undefined) throw new Error(`${name} is not a table with one entry to a line`)
  const entries: Entry[] = []
  const parents: string[] = []
  let section: string | undefined
  for (const [, comment, line = ''] of body.matchAll(/^ +(?:\/\*\*([\s\S]*?)\*\/\s+)?(.+)/gm)) {
    const key = /^(?:\| )?'?(\w+)[':]/.exec(line)?.[1]
    if (line.startsWith('// ')) section = line.slice(3)
    else if (line.startsWith('}')) parents.pop()
    else if (key === undefined) continue
    else if (line.endsWith('{')) parents.push(key)
    else if (comment === undefined) throw new Error(`${key} in ${name} needs a doc comment for the manual`)
    else entries.push({ path: [...parents, key], text: unstarred(comment).replaceAll('\n', ' '), section })
  }
  return entries
}
