/**
 * `registry.json`: the names of all users and channels, for people who inspect a server's folder.
 *
 * The file shows the state at one position, so servers at the same position have the same bytes. No server reads it:
 * the state follows from the public files. That is also why it needs no fsync; every start writes it again.
 */
import { open, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { everySecond } from '../platform/base/every-second.ts'
import { privateFolder } from '../platform/disk/private-folder.ts'
import type { Complain } from '../platform/logger/complaints.ts'
import { escapeJson } from '../protocol/escape.ts'
import type { Names } from '../services/names.ts'

export const REGISTRY_FILE = 'registry.json'

/** This many names take about a millisecond. The server does its other work between two pieces. */
const NAMES_IN_PIECE = 2000
/** After a write, the next one waits a second longer for each this many names. */
const NAMES_PER_SECOND = 100_000

export type Registered = { users: Names; channels: Names }
export type Registry = {
  /** Writes the file if it is out of date, and stops. */
  close(): Promise<void>
}

export type RegistryOptions = {
  directory: string
  /** Null while the state is not known, or while nothing should be written. */
  state(): Registered | null
  complain: Complain
}

export function keepRegistry(options: RegistryOptions): Registry {
  const file = new RegistryFile(options)
  const stop = everySecond(() => void file.tick())
  return {
    close() {
      stop()
      return file.finish()
    },
  }
}

export class RegistryFile {
  readonly #options: RegistryOptions
  readonly #path: string
  /** The counts of the names in the file, and the file's stamp. */
  #written = ''
  #ticksToWait = 0
  #updating: Promise<void> | null = null

  constructor(options: RegistryOptions) {
    this.#options = options
    this.#path = join(options.directory, REGISTRY_FILE)
  }

  /** Call this every second. */
  async tick(): Promise<void> {
    if (this.#updating !== null || this.#ticksToWait-- > 0) return
    this.#updating = this.#update()
    await this.#updating
    this.#updating = null
  }

  async finish(): Promise<void> {
    await this.#updating
    await this.#update()
  }

  /** Writes the file if there are new names, or if somebody has changed or removed it. */
  async #update(): Promise<void> {
    const state = this.#options.state()
    if (state === null) return
    // Names are only added, so these two counts fix the content while the state goes on changing.
    const [users, channels] = [state.users.size, state.channels.size]
    const describe = async (): Promise<string> => `${users} ${channels} ${await stampOf(this.#path)}`
    if (this.#written === (await describe())) return
    this.#ticksToWait = Math.floor((users + channels) / NAMES_PER_SECOND)
    const temporary = join(privateFolder(this.#options.directory), `${REGISTRY_FILE}.new`)
    try {
      await writePieces(temporary, textOf(state, users, channels))
      await rename(temporary, this.#path)
      this.#written = await describe()
    } catch (error) {
      await rm(temporary, { force: true }).catch(() => {})
      this.#options.complain(`${REGISTRY_FILE} could not be written`, { reason: (error as Error).message })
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
