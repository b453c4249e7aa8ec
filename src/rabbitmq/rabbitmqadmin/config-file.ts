/** Reads `.rabbitmqadmin.conf`, which is TOML for version 2 and INI for version 1. No error quotes a value. */
import { parse, type TomlError } from 'smol-toml'
import { readText, TextError } from '../../platform/text/decode.ts'
import { misuse, type Values } from './words.ts'

type Sections = Record<string, object | undefined>

/** Only INI has a text without quotes. A port or time-out is no text, however its number is written. */
const BARE_TEXT =
  /^[ \t]*(?!(?:port|\w*timeout)[ \t]*=)\w+[ \t]*[=:][ \t]*(?!["'[{]|(?:true|false|0|[1-9]\d*)(?:[ \t]+#|[ \t]*$))\S/m

export function readSection(file: string, name: string | undefined): Values {
  const text = readText(file)
  const section = (BARE_TEXT.test(text) ? readIni(text, file) : readToml(text, file))[name ?? 'default']
  if (section === undefined && name !== undefined) throw misuse(`${file} has no section [${name}]`)
  const pairs = Object.entries(section ?? {})
  return Object.fromEntries(pairs.map(([key, value]) => [key === 'tls' ? 'ssl' : key, String(value)]))
}

function readToml(text: string, file: string): Sections {
  try {
    return parse(text) as Sections
  } catch (error) {
    throw new TextError(file, (error as TomlError).line, 'it is not valid TOML')
  }
}

/** As in Python, a `#` after a value is a part of that value. */
function readIni(text: string, file: string): Sections {
  const sections: Record<string, Values> = Object.create(null)
  let section: Values = {}
  for (const [index, line] of text.split('\n').entries()) {
    const [all, name, key, , quoted, bare = ''] =
      /^\s*(?:[#;].*|\[(.*?)\]\s*(?:[#;].*)?|([\w-]+)\s*[=:]\s*(?:(["'])(.*)\3|([^"'\s].*?))?)?\s*$/.exec(line) ?? []
    if (all === undefined) throw new TextError(file, index + 1, 'it is not valid INI; for TOML, quote every text')
    if (name !== undefined) section = sections[name] ??= {}
    if (key !== undefined) section[key] = quoted ?? bare
  }
  return sections
}
