/** Reads the servers' directories as a person with `cat`, `diff` and `grep` would. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { type PublicFiles, publicFilesIn } from '../../test/support/files.ts'
import { FILLER } from '../../test/support/hostile/disks.ts'

/** The live files of each server, and its archive as `archive/<name>`. Null if a file went away meanwhile. */
export function directoriesIn(dataDir: string): PublicFiles | null {
  try {
    return readDirectories(dataDir)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

function readDirectories(dataDir: string): PublicFiles {
  const directories = publicFilesIn(dataDir)
  for (const [server, files] of Object.entries(directories)) {
    const archive = join(dataDir, server, 'archive')
    for (const name of existsSync(archive) ? readdirSync(archive).sort() : [])
      files[`archive/${name}`] = readFileSync(join(archive, name))
  }
  return directories
}

/** Each public file with its segments in front of it. */
export function wholeFilesOf(directories: PublicFiles): PublicFiles {
  const joined = (files: Record<string, Buffer>): Record<string, Buffer> => {
    const parts = new Map<string, Buffer[]>()
    const names = Object.keys(files).filter((name) => name.endsWith('.jsonl'))
    for (const name of [...names.filter(isArchived).sort(), ...names.filter((one) => !isArchived(one))]) {
      const file = `${/(\w+)\./.exec(name)![1]}.jsonl`
      parts.set(file, [...(parts.get(file) ?? []), files[name]!])
    }
    return Object.fromEntries([...parts].map(([file, all]) => [file, Buffer.concat(all)]))
  }
  return Object.fromEntries(Object.entries(directories).map(([server, files]) => [server, joined(files)]))
}

const isArchived = (name: string): boolean => name.startsWith('archive/')

/**
 * Searches all bytes of all files below a folder. It is synchronous, because a disk with an open file cannot be
 * unmounted.
 * @returns a line for each file that has one of the texts
 */
export function search(folder: string, texts: readonly string[], top = folder): string[] {
  const tolerate = <T>(read: () => T[]): T[] => {
    try {
      return read()
    } catch (error) {
      // A server has deleted the file, or its disk has no power.
      if (['ENOENT', 'EIO'].includes((error as NodeJS.ErrnoException).code!)) return []
      throw error
    }
  }
  return tolerate(() => readdirSync(folder, { withFileTypes: true })).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return search(path, texts, top)
    if (!entry.isFile() || entry.name === FILLER) return []
    return tolerate(() => {
      const bytes = readFileSync(path)
      return texts.filter((text) => bytes.includes(text)).map((text) => `${relative(top, path)} has ${text}`)
    })
  })
}
