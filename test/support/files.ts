/** Reads the public files of a data directory, and checks that they are prefixes of each other. */
import assert from 'node:assert/strict'
import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CLAIM_ENDING } from '../../src/platform/disk/lock-claim.ts'

/** For each server folder (`server-1` …) and each public file (`publications.jsonl` …), its bytes. */
export type PublicFiles = Record<string, Record<string, Buffer>>

export function publicFilesIn(dataDir: string): PublicFiles {
  if (!existsSync(dataDir)) return {}
  const servers = readdirSync(dataDir).filter((name) => /^server-\d+$/.test(name))
  return Object.fromEntries(servers.sort().map((server) => [server, filesOf(join(dataDir, server))]))
}

export const without = (server: string, files: PublicFiles): PublicFiles =>
  Object.fromEntries(Object.entries(files).filter(([name]) => name !== server))

/** The public files in one server's folder. */
export function filesOf(folder: string): Record<string, Buffer> {
  const names = readdirSync(folder).filter((name) => name.endsWith('.jsonl') && !name.startsWith('journal-'))
  return Object.fromEntries(names.sort().map((name) => [name, readFileSync(join(folder, name))]))
}

/** The text of a server's file. It is empty while a server that lags behind has not made the file. */
export function textIn(dataDir: string, server: string, name: string): string {
  const path = join(dataDir, server, name)
  return existsSync(path) ? readFileSync(path, 'utf8') : ''
}

/** The content of all regular files in and below a folder, by their paths within it. */
export function contentsIn(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()
  const files = names.filter((name) => lstatSync(join(folder, name)).isFile())
  return Object.fromEntries(files.map((name) => [name, readFileSync(join(folder, name), 'latin1')]))
}

/** Checks that every server's file is a prefix of the longest copy. */
export function assertPrefixes(files: PublicFiles): void {
  for (const name of fileNames(files)) {
    const all = Object.entries(files).map(([server, of]) => ({ server, bytes: of[name] ?? Buffer.alloc(0) }))
    const longest = all.reduce((best, next) => (next.bytes.length > best.bytes.length ? next : best))
    for (const { server, bytes } of all)
      assert.ok(
        bytes.equals(longest.bytes.subarray(0, bytes.length)),
        `${name} of ${server} (${bytes.length} bytes) is not a prefix of ${longest.server}'s (${longest.bytes.length} bytes)`,
      )
  }
}

/** Whether all servers have the same files with the same bytes. */
export function areEqual(files: PublicFiles): boolean {
  const [first, ...others] = Object.values(files)
  if (first === undefined) return false
  return fileNames(files).every((name) => others.every((of) => first[name] && of[name]?.equals(first[name])))
}

/** The complete lines of one file of one server, parsed. */
export function linesOf(files: PublicFiles, server: string, name: string): Record<string, unknown>[] {
  const text = files[server]?.[name]?.toString('utf8') ?? ''
  return text
    .slice(0, text.lastIndexOf('\n') + 1)
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))
}

const fileNames = (files: PublicFiles): string[] => [...new Set(Object.values(files).flatMap(Object.keys))].sort()

/** The permissions that occur in a folder, its own included, such as `['file 600', 'folder 700']`. */
export function modesIn(folder: string): string[] {
  const modes = ['', ...readdirSync(folder, { recursive: true, encoding: 'utf8' })].flatMap((name) => {
    const found = lstatSync(join(folder, name), { throwIfNoEntry: false })
    // Every user must be able to read a lock's claim, which has only its holder's name.
    if ((!found?.isFile() && !found?.isDirectory()) || name.endsWith(CLAIM_ENDING)) return []
    return `${found.isFile() ? 'file' : 'folder'} ${(found.mode & 0o777).toString(8)}`
  })
  return [...new Set(modes)].sort()
}
