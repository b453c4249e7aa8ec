/** Some commands need a node's files. If those are in a container, the host's user is told what to run instead. */
import { existsSync, readdirSync } from 'node:fs'
import { packageFile } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { shellWord } from '../../protocol/display/shell.ts'

export const USING_FILES: readonly string[] = ['backup', 'keys', 'verify', 'logs']

/** Whether a command of `USING_FILES` can do without the container, as with a folder that is mounted into it. */
export function hasFilesHere(words: readonly string[], { dataDir, keysDir, secret }: Config): boolean {
  if (words[0] === 'backup') return false
  if (words[0] === 'keys') return secret !== null || existsSync(keysDir)
  if (words.some((word) => /^--data(=|$)/.test(word))) return true
  try {
    return readdirSync(dataDir).some((name) => name.startsWith('server-'))
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOENT'
  }
}

export function adviceForContainer(words: readonly string[], container: string): string {
  const run = `the node's files are in Docker — run docker exec ${container} compasso`
  if (words[0] === 'backup' && (words.includes('--tar') || words.includes('-')))
    return `${run} backup --tar - >backup.new && mv backup.new backup.tar`
  if (words[0] === 'backup')
    return `${run} backup /backup/last, or make one file as ${packageFile('docs/operate/one-node.md')} shows`
  const writesKey = words[1] === 'add' && !words.some((word) => /^(--http|--out|-o)/.test(word))
  return `${run} ${words.map(shellWord).join(' ')}${writesKey ? ' --out - >FILE' : ''}`
}
