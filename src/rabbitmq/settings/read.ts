/** Collects RabbitMQ's settings from all places in which its image looks for them. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { type Pair, readArguments, readErlangFile, search } from './erlang.ts'
import { DOCKER_MOUNTS_FOLDERS, filesIn, isEmptyFolder, isFolder, read } from './files.ts'
import { KEYS } from './keys.ts'

/** `key` is as it was written. */
export type Setting = { key: string; value: string; where: string }
/** By key in lower case. */
export type Settings = ReadonlyMap<string, Setting>
export type Note = (text: string) => void

const ARGUMENTS = ['ERL_ARGS', 'ADDITIONAL_ERL_ARGS', 'START_ARGS'].map((name) => `RABBITMQ_SERVER_${name}`)
const ASSIGNMENT = /^\s*(?:export\s+)?(?:RABBITMQ_)?([A-Z_]+)=(?:'([^']*)'|"([^"$`\\]*)"|([\w@./:,+-]*))(?:\s+#.*|\s*)$/

export const pathOf = (env: Environment, variable: string, fallback: string): string =>
  env[`RABBITMQ_${variable}`] || fallback

export function isPresent(file: string, note: Note): boolean {
  if (!isEmptyFolder(file)) return existsSync(file)
  note(`${file} is skipped, because it is an empty folder; ${DOCKER_MOUNTS_FOLDERS}`)
  return false
}

/**
 * Of two settings with one key, the later one counts. Adds the variables of rabbitmq-env.conf to `env`.
 * @throws an error with one line
 */
export function readSettings(env: Environment, folder: string, note: Note): Settings {
  const from = (where: string, pairs: Pair[]): Setting[] => pairs.map(([key, value]) => ({ key, value, where }))
  const script = pathOf(env, 'CONF_ENV_FILE', join(folder, 'rabbitmq-env.conf'))
  const ofScript = isPresent(script, note) ? from(script, takeScript(script, env, note)) : []

  const named = pathOf(env, 'CONFIG_FILE', join(folder, 'rabbitmq'))
  const stem = named.replace(/\.conf(ig)?$/, '')
  const mains = stem === named && existsSync(named) && !isFolder(named) ? [named] : [`${stem}.config`, `${stem}.conf`]
  const further = pathOf(env, 'CONFIG_FILES', join(folder, 'conf.d')).replace(/\/\*(\.conf)?$/, '')
  if (env.RABBITMQ_CONFIG_FILES && !existsSync(further)) throw new StartError('RABBITMQ_CONFIG_FILES names no folder')
  if (env.RABBITMQ_CONFIG_FILE && !mains.some(existsSync)) note('RABBITMQ_CONFIG_FILE names no .conf file')

  /** As in RabbitMQ, the content decides the format. */
  const readFile = (file: string): Setting[] => {
    if (!isPresent(file, note)) return []
    const text = read(file)
    const terms = readErlangFile(file, text)
    if (terms !== undefined) return from(file, terms)
    const code = text.replace(/^\s*[%#].*/gm, '')
    const isConf = file.endsWith('.conf') || (mains.includes(file) && /^\s*[\w.]+\s*=/.test(code))
    if (isConf) return readConf(file, text, env)
    note(`${file} has no effect`)
    return from(file, search(file, code))
  }
  const advanced = pathOf(env, 'ADVANCED_CONFIG_FILE', join(folder, 'advanced.config'))
  const all = [
    ...ofScript,
    ...[...mains, ...filesIn(further, '.conf'), advanced].flatMap(readFile),
    ...ARGUMENTS.flatMap((name) => from(name, readArguments(name, env[name] ?? ''))),
  ]
  return new Map(all.map((setting) => [setting.key.toLowerCase(), setting]))
}

/** The script is not run. It is taken if it only assigns plain texts, and otherwise searched. */
function takeScript(file: string, env: Environment, note: Note): Pair[] {
  const code = read(file).replace(/^\s*#.*/gm, '')
  const lines = code.split(/[\r\n]+/).filter((line) => line.trim() !== '')
  const assignments = lines.map((line) => ASSIGNMENT.exec(line))
  if (assignments.includes(null)) {
    note(`${file} has no effect, because it does more than assign plain texts`)
    return search(file, code)
  }
  const values = new Map(assignments.map((parts) => [`RABBITMQ_${parts![1]}`, parts!.slice(2).join('')]))
  for (const [name, value] of values) env[name] ||= value
  return []
}

/** As in RabbitMQ, `#` begins a comment outside single quotes, and `$(NAME)` stands for a variable. */
function readConf(file: string, text: string, env: Environment): Setting[] {
  const lines = text.split(/\r\n?|\n/)
  return lines.flatMap((line, index) => {
    if (/^\s*(#|$)/.test(line)) return []
    const where = `${file}, line ${index + 1}`
    const [, key, quoted, plain] = /^\s*([\w.\\-]+)\s*=\s*(?:'([^']+)'\s*(?:#|$)|([^#\s][^#]*))/.exec(line) ?? []
    if (key === undefined) throw new StartError(`${where}: expected "key = value"`)
    const value = (quoted ?? plain!.trim()).replace(/\$\((\w+)\)/g, (_, name: string) => {
      if (!env[name] && KEYS.find((row) => row.matches(key))?.variable)
        throw new StartError(`${where}: the variable ${name} is not set`)
      return env[name] ?? ''
    })
    return { key, value, where }
  })
}
