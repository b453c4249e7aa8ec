/**
 * docs/reference/variables.md. Meanings and defaults come from .env.example, and allowed values from the configuration.
 * In that file, `## ` starts a section, whose first paragraph introduces it. Each variable has a comment above it. One
 * that is commented out shows an example, so its comment ends in `Default: …` if it has a default.
 */
import { readFileSync } from 'node:fs'
import { ConfigError, loadConfig } from '../../../src/platform/config/config.ts'
import { linked } from './links.ts'
import { code, page, table, wrap } from './markdown.ts'

const ENTRY = /((?:^# .*\n)*)^(#?)([A-Z][A-Z\d_]*)=(\S*)(.*)/gm

const proseOf = (comment: string): string => linked(comment.replace(/^# /gm, '').replaceAll('\n', ' ').trim())

export function renderVariables(): string {
  const [, ...sections] = readFileSync(new URL('../../../../.env.example', import.meta.url), 'utf8').split(/^## /m)
  return page('.env.example and src/platform/config', 'Variables', [
    wrap(`This page lists all environment variables. [Configuration](../operate/configuration.md#variables) explains how
      to set them. A variable marked † has no effect on the checkout's \`docker-compose.yml\`.`),
    ...sections.flatMap((section) => {
      const [title, ...introduction] = section.split('\n\n')[0]!.split('\n')
      return [
        `## ${title}`,
        wrap(proseOf(introduction.join('\n'))),
        table(['variable', 'meaning', 'default', 'allowed values'], [...section.matchAll(ENTRY)].map(rowOf)),
      ]
    }),
  ])
}

function rowOf([, comment = '', hash, name = '', value = '', mark = '']: RegExpMatchArray): string[] {
  const [meaning, fallback = hash ? 'none' : code(value)] = proseOf(comment).split(' Default: ')
  if (!meaning) throw new Error(`.env.example needs a comment above ${name}`)
  return [code(name) + (mark.includes('not for Docker') ? ' †' : ''), meaning, fallback, allowedFor(name)]
}

/** The configuration names the allowed values when it rejects one. Empty if it does not check this variable. */
function allowedFor(name: string): string {
  if (/_(DIR|FILE)$/.test(name)) return 'a path'
  try {
    loadConfig({ [name]: '?' })
    return ''
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return / must be (.*?)(?:, got |; in a password)/.exec(error.message)![1]!
  }
}
