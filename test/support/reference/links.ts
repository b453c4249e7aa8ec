/** Turns text that is written for a terminal or a comment into Markdown for a page in docs/reference. */
import { posix } from 'node:path'
import { code } from './markdown.ts'

/** Options, variables with or without a value, and files in the home folder. */
const LITERAL = /(?<![\w-])--[a-z][a-z-]*|\b[A-Z][A-Z\d_]*[_=]\w+|~\/[\w.]*\w/g

export const linked = (text: string): string =>
  text
    .replace(LITERAL, code)
    .replace(/docs\/([\w/-]+)\.md/g, (_, name: string) => `[${name}](${posix.relative('/reference', `/${name}.md`)})`)
