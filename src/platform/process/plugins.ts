/** Loads the user's own services: every .js, .mjs and .ts file directly in `SERVICES_DIR`. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Module, PluginError } from '../../protocol/plugin.ts'
import { isDoneWithin } from '../base/done-within.ts'
import { StartError } from '../base/start-error.ts'
import { sha256Of } from '../disk/checked-json.ts'
import { TextError } from '../text/decode.ts'
import { checkSources, isPluginFile, placeOf } from './plugin-sources.ts'

/**
 * The time limit for loading a file. A file that takes longer is waiting for something, which it must not do while it
 * is loaded.
 */
const LOAD_TIMEOUT_MS = 10_000

/**
 * Loads the folder and builds something from its modules. Every process that needs to know the services uses this.
 * @param folder an absolute path, or null if there is no folder
 * @param make builds the result from the modules
 * @throws {StartError} one line that names the file and, if possible, the field
 */
export async function loadServices<T>(folder: string | null, make: (modules: readonly Module[]) => T): Promise<T> {
  const modules = folder === null ? [] : await loadFolder(folder)
  try {
    return make(modules)
  } catch (error) {
    throw error instanceof PluginError ? new StartError(`${folder}: ${error.message}`) : error
  }
}

async function loadFolder(folder: string): Promise<Module[]> {
  let names: string[]
  try {
    names = await readdir(folder)
  } catch (error) {
    throw new StartError(`SERVICES_DIR: ${folder} cannot be read (${(error as NodeJS.ErrnoException).code})`)
  }
  const files = names.filter(isPluginFile).sort()
  const modules: Module[] = []
  for (const file of files) modules.push(await loadFile(join(folder, file), file))
  return modules
}

async function loadFile(path: string, file: string): Promise<Module> {
  if (file.endsWith('.ts') && !stripsTypes())
    throw new StartError(
      `${path}: this Node is built or started without support for TypeScript; convert the file to .mjs`,
    )
  let sources: string[] = []
  try {
    sources = checkSources(path)
    const sha256 = sha256Of(await readFile(path))
    return { file, sha256, exports: await patiently(import(pathToFileURL(path).href)) }
  } catch (error) {
    if (error instanceof TextError) throw new StartError(error.message)
    const [first] = String(error instanceof Error ? error.message : error).split('\n')
    // A plain Error was thrown on purpose, and explains itself.
    const place = error instanceof Error && error.name !== 'Error' ? placeOf(error, sources) : null
    throw new StartError(`${path} cannot be loaded: ${first}${place === null ? '' : ` (${place})`}`)
  }
}

const stripsTypes = (): boolean => process.features.typescript !== false

async function patiently<T>(loading: Promise<T>): Promise<T> {
  if (await isDoneWithin(loading, LOAD_TIMEOUT_MS)) return loading
  throw new Error(`it did not finish within ${LOAD_TIMEOUT_MS / 1000} s`)
}
