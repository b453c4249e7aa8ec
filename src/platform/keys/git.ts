/** Keeps secrets out of the git repository that a folder may be part of, today or later. */
import { spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/** Adds a pattern to the folder's .gitignore, unless the file covers it already. Other lines stay. */
export function ignoreInGit(folder: string, pattern: string): void {
  const path = join(folder, '.gitignore')
  try {
    const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
    if (text.split(/\r?\n/).some((line) => line === pattern || line === '*')) return
    appendFileSync(path, `${text === '' || text.endsWith('\n') ? '' : '\n'}${pattern}\n`, { mode: 0o644 })
  } catch {
    // The folder may be read-only, which must not stop a cluster.
  }
}

/** A KEYS_DIR outside the data folder may hold the user's own files too, so there only the key is ignored. */
export function ignoreClusterKey({ dataDir, keysDir }: { dataDir: string; keysDir: string }): void {
  if (keysDir === join(dataDir, 'keys')) ignoreInGit(dataDir, '/keys/')
  else ignoreInGit(keysDir, '/cluster.json*')
}

/** Whether a file lies in a repository that does not ignore it. Without git, it does not. */
export const isSeenByGit = (path: string): boolean =>
  spawnSync('git', ['check-ignore', '--quiet', '--', basename(path)], { cwd: dirname(path) }).status === 1
