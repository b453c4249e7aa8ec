/** What the path on a command line stands for: a folder, a file, or with `-` a standard stream. */
import { fstatSync, fsync, statSync, writeFile } from 'node:fs'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { archiveAt } from '../../../maintenance/backup/archive-file.ts'
import { isBackup } from '../../../maintenance/backup/format.ts'
import type { Destination } from '../../../maintenance/backup/pack.ts'
import type { Archive } from '../../../maintenance/backup/unpack.ts'
import { fitGarbageToContainer } from '../../../platform/process/garbage.ts'
import { EXIT, Failure, misuse } from '../../failure.ts'
import { say } from '../../terminal/output.ts'
import { leave } from '../../terminal/signals.ts'

const STDOUT = 1

/** A variable that a script has not set must not stand for the working directory. */
export function pathOf(typed: string): string {
  if (typed === '') throw misuse("the backup's folder has an empty name")
  return resolve(typed)
}

/** A backup in a folder named `-` stays within reach. */
export const isStream = (typed: string): boolean => typed === '-' && !isBackup(typed)

/** @returns null for a folder, or for a path that does not exist */
export function archiveOf(typed: string): Archive | null {
  if (!isStream(typed) && statSync(pathOf(typed), { throwIfNoEntry: false })?.isDirectory() !== false) return null
  fitGarbageToContainer()
  if (!isStream(typed)) return archiveAt(pathOf(typed))
  if (process.stdin.isTTY)
    throw misuse('a terminal cannot give a backup — redirect the input with <FILE, and run docker without -t')
  return { name: 'the standard input', bytes: process.stdin }
}

/** The command succeeds only if its output has taken the whole archive. */
export function standardOutput(): Destination {
  if (process.stdout.isTTY)
    throw misuse('a terminal would change the backup — redirect the output with >FILE, and run docker exec without -t')
  const failure = ({ message }: Error): string => `no backup was made: the output could not be written: ${message}`
  // Other commands end with success when their reader has gone.
  for (const stream of [process.stdout, process.stderr])
    stream.prependListener('error', (error: Error) => {
      if (stream === process.stdout) say(failure(error))
      leave(EXIT.failed)
    })
  const fail = (error: Error): never => {
    throw new Failure(failure(error))
  }
  // For a file, Node's stream ignores that a nearly full disk has taken only a part of a write.
  const isFile = fstatSync(STDOUT).isFile()
  return {
    name: 'the standard output',
    old: null,
    write: (bytes) =>
      isFile
        ? promisify(writeFile)(STDOUT, bytes).catch(fail)
        : new Promise((resolve) => process.stdout.write(bytes, (error) => error || resolve())),
    async commit() {
      if (isFile) await promisify(fsync)(STDOUT).catch(fail)
    },
  }
}
