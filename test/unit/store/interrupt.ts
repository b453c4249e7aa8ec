/** Interrupts work on real files at a chosen step, as a kill, a power cut or a full disk does. */
import fs, { existsSync, promises, readFileSync, renameSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { dirname } from 'node:path'

/** A change that is not durable until `path` is fsynced. */
type Volatile = { path: string; undo(): void }

export class Disk {
  #volatile: Volatile[] = []

  /**
   * Runs work, and fails one of its steps: those are its calls that open, rename, make or remove something,
   * or fsync it by its path.
   * @returns whether the work came to that step
   */
  async run(work: () => Promise<unknown>, step: number, error: Error): Promise<boolean> {
    const { open, rename, mkdir, rm } = promises
    const { openSync, fsync } = fs
    const paths = new Map<number, string>()
    let steps = 0
    const counted =
      <A extends unknown[], R>(call: (...given: A) => Promise<R>) =>
      (...given: A): Promise<R> =>
        steps++ === step ? Promise.reject(error) : call(...given)
    Object.assign(promises, {
      mkdir: counted(mkdir),
      rm: counted(rm),
      rename: counted(async (from: string, to: string) => this.#rename(from, to)),
      open: counted(async (path: string, flags?: string) => this.#watch(await open(path, flags), path, flags)),
    })
    const syncCounted = counted(async (file: number) => this.#sync(paths.get(file)!))
    Object.assign(fs, {
      openSync(path: string, flags: string, mode?: number) {
        const file = openSync(path, flags, mode)
        paths.set(file, path)
        return file
      },
      fsync: (file: number, done: (error: unknown) => void) => void syncCounted(file).then(() => done(null), done),
    })
    syncBuiltinESMExports()
    try {
      await work()
    } catch (thrown) {
      if (thrown !== error) throw thrown
    } finally {
      Object.assign(promises, { open, rename, mkdir, rm })
      Object.assign(fs, { openSync, fsync })
      syncBuiltinESMExports()
    }
    return steps > step
  }

  /** Undoes the changes that are not durable, or some of them, by their age from 0 for the oldest. */
  cutPower(isLost: (index: number) => boolean): void {
    for (const { undo } of this.#volatile.filter((_, index) => isLost(index)).reverse()) undo()
    this.#volatile = []
  }

  #rename(from: string, to: string): void {
    const replaced = existsSync(to) && statSync(to).isFile() ? readFileSync(to) : null
    renameSync(from, to)
    const undo = (): void => {
      if (existsSync(to)) renameSync(to, from)
      if (replaced !== null) writeFileSync(to, replaced)
    }
    this.#volatile.push({ path: dirname(to), undo })
  }

  #watch(handle: FileHandle, path: string, flags: string | undefined): FileHandle {
    if (flags === 'w') this.#volatile.push({ path, undo: () => existsSync(path) && truncateSync(path) })
    handle.sync = async () => this.#sync(path)
    return handle
  }

  #sync(path: string): void {
    this.#volatile = this.#volatile.filter((change) => change.path !== path)
  }
}
