/** Collects RabbitMQ's settings from all places in which its image looks for them. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { type Line, readLines, resolveLines } from './cuttlefish.ts'
import { takeEnvScript } from './env-script.ts'
import { type Pair, readArguments, readErlangFile, WHOLE_LIST } from './erlang.ts'
import { DOCKER_MOUNTS_FOLDERS, filesMatching, hasWildcard, isEmptyFolder, isFolder, read } from './files.ts'
import { refuseMisspelt } from './misspelt.ts'
import { hasNoTerm } from './terms.ts'

export type Setting = { key: string; value: string; where: string }
/** By key. */
export type Settings = ReadonlyMap<string, Setting>
export type Note = (text: string) => void

const ARGUMENTS = ['ERL_ARGS', 'ADDITIONAL_ERL_ARGS', 'START_ARGS'].map((name) => `RABBITMQ_SERVER_${name}`)
const ABOUT_USERS_OR_PEERS =
  /^[^#%\n]*(default_(user|pass|permissions)|load_definitions|definitions\.local|classic_config|cluster_nodes)/m

export const pathOf = (env: Environment, variable: string, fallback: string): string =>
  env[`RABBITMQ_${variable}`] || fallback

export function isPresent(file: string, note: Note): boolean {
  if (!isEmptyFolder(file)) return existsSync(file)
  note(`${file} is skipped, because it is an empty folder; ${DOCKER_MOUNTS_FOLDERS}`)
  return false
}

const from = (where: string, pairs: Pair[]): Setting[] => pairs.map(([key, value]) => ({ key, value, where }))

/**
 * Of two settings with one key, the later one counts, and Erlang terms come after all lines. Adds the variables of
 * rabbitmq-env.conf to `env`.
 * @throws an error with one line
 */
export function readSettings(env: Environment, given: Environment, folder: string, note: Note): Settings {
  const script = pathOf(env, 'CONF_ENV_FILE', join(folder, 'rabbitmq-env.conf'))
  const exported: Environment = {}
  const ofScript = isPresent(script, note) ? from(script, takeEnvScript(script, env, exported, note)) : []
  const [lines, terms]: [Line[], Setting[]] = [[], []]
  for (const file of findFiles(env, folder, note)) {
    // The content decides the format.
    const text = read(file)
    const pairs = hasNoTerm(text) ? [] : readErlangFile(file, text)
    if (pairs !== undefined) terms.push(...from(file, pairs))
    else lines.push(...readLines(file))
  }
  const resolved = resolveLines(lines, { ...given, ...env, ...exported })
  resolved.forEach(refuseMisspelt)
  const ofArguments = ARGUMENTS.flatMap((name) => from(name, readArguments(name, env[name] ?? '')))

  const settings = new Map<string, Setting>()
  for (const { key, value, where } of [...ofScript, ...resolved, ...terms, ...ofArguments])
    if (!key.endsWith(WHOLE_LIST)) settings.set(key, { key, value, where })
    else for (const earlier of settings.keys()) if (earlier.startsWith(key.slice(0, -1))) settings.delete(earlier)
  return settings
}

/** @returns those that exist, in the order in which they count */
function findFiles(env: Environment, folder: string, note: Note): string[] {
  const present = (...files: string[]): string[] => files.filter((file) => isPresent(file, note))
  const named = pathOf(env, 'CONFIG_FILE', join(folder, 'rabbitmq'))
  const stem = named.replace(/\.conf(ig)?$/, '')
  const [main, ...others] = existsSync(named) && !isFolder(named) ? [named] : present(`${stem}.config`, `${stem}.conf`)
  if (env.RABBITMQ_CONFIG_FILE && main === undefined) note('RABBITMQ_CONFIG_FILE names no .conf file')
  const further = present(...findFurtherFiles(env, folder))
  const advanced = present(pathOf(env, 'ADVANCED_CONFIG_FILE', join(folder, 'advanced.config')))
  if (main === undefined) return [...further, ...advanced]
  if (!main.endsWith('.config')) return [main, ...further, ...advanced]
  for (const file of [...others, ...advanced].filter((one) => one !== main)) {
    if (ABOUT_USERS_OR_PEERS.test(read(file)))
      throw new StartError(
        `${file} has users or peers, but RabbitMQ does not read it beside ${main}; keep one of them (see CHANGELOG.md#rabbitmqs-files)`,
      )
    note(`as in RabbitMQ, ${file} has no effect beside ${main}`)
  }
  return [...further, main]
}

/** The variable names a folder, of which every file counts, or a pattern. */
function findFurtherFiles({ RABBITMQ_CONFIG_FILES: given }: Environment, folder: string): string[] {
  if (!given) return filesMatching(join(folder, 'conf.d/*.conf'))
  if (!existsSync(hasWildcard(given) ? dirname(given) : given))
    throw new StartError('RABBITMQ_CONFIG_FILES names no folder')
  return filesMatching(isFolder(given) ? join(given, '*') : given).filter((file) => !isFolder(file))
}
