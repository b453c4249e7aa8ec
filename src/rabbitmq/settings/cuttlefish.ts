/**
 * The format of rabbitmq.conf, as RabbitMQ's parser, cuttlefish, reads it. e2e/nodes/settings-of-rabbitmq-4 compares
 * the two. No message quotes a value, which may be a secret.
 *
 * These details differ. A lone CR ends a line. No plain value ends in white space, not even at the end of the file, and
 * no value from a file ends in a line break. An `include` of one file that does not exist is an error, and so is a
 * no-break space around a plain value. Spaces may follow a path.
 */
import { realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { filesMatching, hasWildcard, read } from './files.ts'

/** A setting as it was written. */
export type Line = { key: string; value: string; where: string; file: string }

const BLANK = /[ \t]*(?:#[^\r\n]*)?(?:\r\n?|\n|$)/y
const KEY = /[ \t]*((?:\\\.|[\w-])+(?:\.(?:\\\.|[\w-])+)*)[ \t]*=[ \t]*/y
/** A quote that is never closed is a part of a plain value. */
const VALUE = /'''(?<long>.*?)'''|'(?<quoted>[^']*)'|(?<plain>[^#\r\n]*[^#\r\n \t])/sy
const INCLUDE = /[ \t]*include[ \t]+([^\s#]+)/y
const AROUND_LONG_VALUE = /^(?:'|\r?\n)+|(?:'|\r?\n)+$/g

const FROM_FILE = /^\$\(<(.+)\)$/
const REFERENCE = /\$\(([^)]*)\)/g
/** Compose passes a variable that is not set as an empty one, which would shorten a password or widen a pattern. */
const NEEDS_WHOLE_VALUE = /^default_(user|pass|vhost|permissions)|definitions/

/**
 * @param including the files whose `include` has led here
 * @returns the settings in their order, with those of the included files
 * @throws {StartError}
 */
export function readLines(file: string, including: readonly string[] = []): Line[] {
  const text = read(file)
  const lines: Line[] = []
  let [at, number] = [0, 1]
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = at
    const found = pattern.exec(text)
    at += found?.[0].length ?? 0
    number += found?.[0].match(/\r\n?|\n/g)?.length ?? 0
    return found
  }
  while (at < text.length) {
    if (take(BLANK)) continue
    const where = `${file}, line ${number}`
    const key = take(KEY)?.[1]
    const found = take(key === undefined ? INCLUDE : VALUE)
    if (found === null) throw new StartError(`${where}: expected "key = value"`)
    if (!take(BLANK)) throw new StartError(`${where}: only a comment may follow ${key ? 'the quotes' : 'the path'}`)
    const { long, quoted, plain } = found.groups ?? {}
    if (plain !== plain?.trim())
      throw new StartError(
        `${where}: the value begins or ends with a no-break space or the like; remove it, or use quotes`,
      )
    if (key === undefined) lines.push(...readIncluded(resolve(dirname(file), found[1]!), where, [...including, file]))
    else lines.push({ key, value: long?.replace(AROUND_LONG_VALUE, '') ?? quoted ?? plain!, where, file })
  }
  return lines
}

function readIncluded(pattern: string, where: string, including: readonly string[]): Line[] {
  const files = filesMatching(pattern)
  if (files.length === 0 && !hasWildcard(pattern)) throw new StartError(`${where}: ${pattern} does not exist`)
  return files.flatMap((file) => {
    if (including.some((one) => realpathSync(one) === realpathSync(file)))
      throw new StartError(`${where}: ${file} includes itself`)
    return readLines(file, including)
  })
}

/**
 * Replaces `$(<FILE)` by the file's text, and `$(NAME)` by the value of that key, or else of that variable.
 * @param lines those of all files
 * @returns the last line of each key
 * @throws {StartError}
 */
export function resolveLines(lines: readonly Line[], env: Environment): Line[] {
  const byKey = new Map(lines.map((line) => [line.key, line]))

  /** @param names those whose values are being resolved */
  const substitute = (text: string, line: Line, names: readonly string[]): string => {
    const refuse = (why: string): never => {
      throw new StartError(`${line.where}: ${line.key} ${why}; see CHANGELOG.md#rabbitmqs-files`)
    }
    const result = text.replace(REFERENCE, (_, inside: string) => {
      const name = inside.replace(/^ +| +$/g, '')
      // Any other name may be a part of a password.
      const shown = /^[A-Z][A-Z\d_]+$/.test(name) ? `$(${name})` : 'a name in $(…)'
      if (names.includes(name)) refuse(`has ${shown}, which refers to itself`)
      const value = byKey.has(name) ? textOf(byKey.get(name)!) : Object.hasOwn(env, name) ? env[name] : undefined
      if (value === undefined) return refuse(`has ${shown}, which is neither a key nor a variable that is set`)
      if (value === '' && NEEDS_WHOLE_VALUE.test(line.key)) refuse(`has ${shown}, which is empty`)
      return substitute(value, line, [...names, name])
    })
    return result.search(REFERENCE) === -1 ? result : refuse('has one $(…) in another')
  }
  return [...byKey.values()].map((line) => ({ ...line, value: substitute(textOf(line), line, [line.key]) }))
}

function textOf({ value, file, where }: Line): string {
  const path = FROM_FILE.exec(value)?.[1]
  try {
    return path === undefined ? value : read(resolve(dirname(file), path.trim())).replace(/[\r\n]+$/, '')
  } catch (error) {
    throw new StartError(`${where}: ${(error as Error).message}`)
  }
}
