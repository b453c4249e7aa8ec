/**
 * `registry.json`: the names of all users and channels, for people who inspect a server's folder.
 *
 * The file shows the state at one position, so servers at the same position have the same bytes. No server reads it:
 * the state follows from the public files. That is also why it needs no fsync; every start writes it again.
 */
import { open, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { syncPath } from '../platform/disk/atomic.ts'
import { privateFolder } from '../platform/disk/private-folder.ts'
import type { ThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { escapeJson } from '../protocol/escape.ts'
import type { Names } from '../services/names.ts'

const REGISTRY_FILE = 'registry.json'

/** This many names take about a millisecond. The server does its other work between two pieces. */
const NAMES_IN_PIECE = 2000
/** After a write, the next one waits a second longer for each this many names. */
const NAMES_PER_SECOND = 100_000

export type Registered = { users: Names; channels: Names }

export type RegistryOptions = {
  directory: string
  /** Null while the state is not known. */
  state(): Registered | null
  /** Nothing is written while the disk is full. */
  isFull?(): boolean
  warn: ThrottledWarn
}

export class RegistryFile {
  readonly #options: RegistryOptions
  readonly #path: string
  /** The counts of the names in the file, and the file's stamp. */
  #written = ''
  /** The sets from which the file was written. An erasure replaces one of them. */
  #shown: Registered | null = null
  #ticksToWait = 0
  /** The last update that was asked for, and how many have not ended. */
  #last: Promise<void> = Promise.resolve()
  #updates = 0

  constructor(options: RegistryOptions) {
    this.#options = options
    this.#path = join(options.directory, REGISTRY_FILE)
  }

  /** Call this every second. */
  async tick(): Promise<void> {
    const isUrgent = this.#shown !== null && this.#mayShowErased()
    if (this.#updates > 0 || (this.#ticksToWait-- > 0 && !isUrgent)) return
    await this.finish()
  }

  /** Writes the file if it is out of date. */
  finish(): Promise<void> {
    return this.#inTurn(() => this.#update())
  }

  /** Resolves when no file of the registry has a name that is erased by now. @throws if a file cannot be removed */
  purge(): Promise<void> {
    return this.#inTurn(async () => {
      const before = this.#shown
      await this.#update()
      if (this.#shown === before && this.#mayShowErased()) await rm(this.#path, { force: true })
      await rm(this.#temporary(), { force: true })
      await syncPath(this.#options.directory)
    })
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const running = this.#updates++ === 0 ? work() : this.#last.then(work, work)
    this.#last = running.finally(() => this.#updates--)
    return this.#last
  }

  #temporary(): string {
    return join(privateFolder(this.#options.directory), `${REGISTRY_FILE}.new`)
  }

  #mayShowErased(): boolean {
    const [state, shown] = [this.#options.state(), this.#shown]
    return state === null || state.users !== shown?.users || state.channels !== shown.channels
  }

  /** Writes the file if the names have changed, or if somebody has changed or removed it. */
  async #update(): Promise<void> {
    const state = this.#options.state()
    if (state === null) return
    // A set only grows, so these two counts fix the content while the state goes on changing.
    const sets = { users: state.users, channels: state.channels }
    const [users, channels] = [sets.users.size, sets.channels.size]
    const isReplaced = this.#mayShowErased()
    const describe = async (): Promise<string> => `${users} ${channels} ${await stampOf(this.#path)}`
    if (!isReplaced && this.#written === (await describe())) return
    this.#ticksToWait = Math.floor((users + channels) / NAMES_PER_SECOND)
    const isWritten = !this.#options.isFull?.() && (await this.#write(textOf(sets, users, channels)))
    if (isWritten) {
      this.#shown = sets
      this.#written = await describe()
    } else if (isReplaced && this.#shown !== null) await rm(this.#path, { force: true }).catch(() => {})
  }

  async #write(pieces: Iterable<string>): Promise<boolean> {
    const temporary = this.#temporary()
    try {
      await writePieces(temporary, pieces)
      await rename(temporary, this.#path)
      return true
    } catch (error) {
      await rm(temporary, { force: true }).catch(() => {})
      this.#options.warn(`${REGISTRY_FILE} could not be written`, { reason: (error as Error).message })
      return false
    }
  }
}

const stampOf = (path: string): Promise<string> =>
  stat(path).then(
    ({ ino, size, mtimeMs }) => `${ino} ${size} ${mtimeMs}`,
    () => 'missing',
  )

async function writePieces(path: string, pieces: Iterable<string>): Promise<void> {
  const file = await open(path, 'w')
  try {
    for (const piece of pieces) await file.appendFile(piece)
  } finally {
    await file.close()
  }
}

/** JSON with one name on each line, for `grep` and `diff`. */
function* textOf(state: Registered, users: number, channels: number): Generator<string> {
  yield '{\n  "users": ['
  yield* listOf(state.users, users)
  yield '],\n  "channels": ['
  yield* listOf(state.channels, channels)
  yield ']\n}\n'
}

function* listOf(names: Names, count: number): Generator<string> {
  for (let from = 0; from < count; from += NAMES_IN_PIECE) {
    let piece = ''
    for (let index = from; index < Math.min(count, from + NAMES_IN_PIECE); index++)
      piece += `\n    ${JSON.stringify(names.at(index))}${index + 1 < count ? ',' : '\n  '}`
    yield escapeJson(piece)
  }
}
