/**
 * Loads the commands from one script, which scripts/bundle.mjs makes of `entries.ts`. Finding, linking and compiling
 * their hundreds of modules would take most of a command's time.
 */
import type { Script } from 'node:vm'
import { compileScript } from '../platform/process/script.ts'

type Entries = typeof import('./entries.ts')

const { existsSync } = process.getBuiltinModule('node:fs')
const { createRequire } = process.getBuiltinModule('node:module')
const { dirname, join } = process.getBuiltinModule('node:path')
const { fileURLToPath } = process.getBuiltinModule('node:url')

export const BUNDLE: string = join(import.meta.dirname, 'commands.script')

/**
 * These commands run from the modules, because they may load plug-ins, which must share the product's classes and
 * packages. The bundle leaves out the files that only their actions import.
 */
export const MODULAR_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  start: ['run/launcher/launcher.js', 'run/launcher/node-folder.js', 'run/launcher/temporary/command.js'],
  node: ['run/node/node.js'],
  reset: ['cli/commands/reset/wipe.js'],
  restore: ['cli/commands/backup/restore.js'],
  salvage: ['cli/commands/salvage/run.js'],
  'new-log': ['cli/commands/new-log/move.js'],
}

/** @param path that of a module, from `src` */
function metaOfModule(path: string): Pick<ImportMeta, 'url' | 'dirname'> {
  const url = new URL(`../${path}`, import.meta.url)
  return { url: url.href, dirname: dirname(fileURLToPath(url)) }
}

export function runBundle(script: Script): Entries {
  const module = { exports: {} as Entries }
  script.runInThisContext()(module, createRequire(BUNDLE), metaOfModule)
  return module.exports
}

/** @param command the one that will run, if any. Sources that are not compiled have no bundle. */
export async function loadEntries(command = ''): Promise<Entries> {
  if (Object.hasOwn(MODULAR_COMMANDS, command) || !existsSync(BUNDLE)) return import('./entries.ts')
  return runBundle(compileScript(BUNDLE))
}
