/** Examines the source files of plug-ins for what Node would garble or not explain: wrong bytes, and the line of an error. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { decodeText, encodingOf, TextError } from '../text/decode.ts'

const RELATIVE_IMPORT =
  /^(?!\s*(?:\/\/|\/?\*)).*?\b(?:from|import|require)\s*\(?\s*['"](\.\.?\/[^'"]+\.(?:[cm]?[jt]s|json))['"]/gm
const CHECK_LIMIT_MS = 10_000

const isOwnCode = (name: string): boolean => !name.startsWith('.') && !/\.d\.[cm]?ts$/.test(name)

export const isPluginFile = (name: string): boolean => isOwnCode(name) && /\.(?:js|mjs|ts)$/.test(name)

/** One line for each file that looks like a plug-in, but is not loaded. It is no error, because a plug-in may import it. */
export function pluginWarnings(folder: string | null): string[] {
  if (folder === null) return []
  let names: string[]
  try {
    names = readdirSync(folder)
  } catch {
    // Loading the folder reports this.
    return []
  }
  const advice = 'its name must end in .mjs, .js or .ts, in lower case; put helpers into a subfolder'
  return names
    .filter((name) => isOwnCode(name) && !isPluginFile(name) && /\.[cm]?[jt]sx?(\.txt)?\s*$/i.test(name))
    .map((name) => `${join(folder, name)} is not loaded as a plug-in: ${advice}`)
}

/** Checks the text of a file, and of those that it imports by a relative path. @returns their paths @throws {TextError} */
export function checkSources(path: string): string[] {
  const paths = new Set([path])
  for (const one of paths) {
    const bytes = readFileSync(one)
    const text = decodeText(bytes, one)
    if (encodingOf(bytes) !== 'UTF-8') throw new TextError(one, 1, 'Node cannot run UTF-16; save the file as UTF-8')
    for (const [, relative] of text.matchAll(RELATIVE_IMPORT)) {
      const imported = join(dirname(one), relative!)
      if (statSync(imported, { throwIfNoEntry: false })?.isFile()) paths.add(realpathSync(imported))
    }
  }
  return [...paths]
}

/** Where a mistake in the code is, as `line 3` or `line 3 of FILE`; null if that is not known. @param paths from `checkSources` */
export function placeOf(error: Error, paths: readonly string[]): string | null {
  const search = (reportFor: (path: string) => string): string | null => {
    for (const path of paths) {
      const [report, real] = [reportFor(path), realpathSync(path)]
      const after = report.split(`${pathToFileURL(real).href}:`)[1] ?? report.split(`${real}:`)[1]
      const line = /^\d+/.exec(after ?? '')?.[0]
      if (line !== undefined) return path === paths[0] ? `line ${line}` : `line ${line} of ${path}`
    }
    return null
  }
  // The stack of a module's syntax error lacks the place. Node prints it only when the error ends a process.
  const check = (path: string): string =>
    spawnSync(process.execPath, ['--check', path], { encoding: 'utf8', timeout: CHECK_LIMIT_MS }).stderr ?? ''
  return search(() => error.stack ?? '') ?? (error instanceof SyntaxError ? search(check) : null)
}
