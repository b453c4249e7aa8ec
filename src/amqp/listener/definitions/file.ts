/** Reads a definitions file, from disk or from a request. Its errors quote none of the text, which has passwords. */
import { closeSync, openSync, readSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { type JSONVisitor, printParseErrorCode, visit } from 'jsonc-parser'
import { MORE_MEMORY } from '../../../platform/base/budgets.ts'
import { fitMemory } from '../../../platform/base/memory.ts'
import { decodeText, TextError } from '../../../platform/text/decode.ts'
import { type Data, isDeeper, isMap } from '../../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../limits.ts'

/** The message names the file and the cause. */
export class DefinitionsError extends Error {}

/** A file is read before any buffer is full, so it may be larger than an import over HTTP. */
const MOST_BYTES = fitMemory(LISTENER_LIMITS.definitionsBytes)

const CAUSES: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file',
  EISDIR: 'it is a folder; Docker mounts one in place of a file that is missing',
}

/** @throws {DefinitionsError} */
export const readDefinitionsFile = (path: string): Data => readDefinitions(path, () => readUpTo(path, MOST_BYTES))

/** For the tools, whose `-` is the standard input. That may be a socket, which has no path. @throws {DefinitionsError} */
export async function readDefinitionsInput(path: string): Promise<Data> {
  if (path !== '-') return readDefinitionsFile(path)
  const [name, pieces, most] = ['the standard input', [] as Buffer[], MOST_BYTES]
  let length = 0
  for await (const piece of process.stdin) {
    length += piece.length
    if (length > most) throw new DefinitionsError(`${name}: ${tooLarge(most)}`)
    pieces.push(piece)
  }
  return readDefinitions(name, () => Buffer.concat(pieces))
}

const tooLarge = (most: number): string =>
  most < LISTENER_LIMITS.definitionsBytes
    ? `it may have at most ${most} bytes with this little memory; ${MORE_MEMORY}`
    : `it is larger than the limit of ${most >> 20} MiB`

/** @param path names the bytes in errors  @throws {DefinitionsError} */
export function readDefinitions(path: string, readBytes: () => Buffer): Data {
  try {
    const text = decodeText(readBytes(), path)
    if (text.trim() === '') throw new Error('it is empty')
    const file = parse(text, path)
    if (!isMap(file)) throw new Error('it must be a JSON object, as rabbitmqctl export_definitions writes it')
    if (isDeeper(file, LISTENER_LIMITS.tableDepth)) throw new RangeError()
    return file
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    if (error instanceof TextError) throw new DefinitionsError(message)
    if (code === 'EACCES')
      throw new DefinitionsError(`${path}: the user with uid ${process.geteuid?.()} may not read it`)
    if (error instanceof RangeError) throw new DefinitionsError(`${path}: it is nested too deep`)
    throw new DefinitionsError(`${path}: ${CAUSES[code] ?? message}`)
  }
}

/**
 * RabbitMQ 3.10 takes comments and trailing commas. A repeated key or a huge number would lose something in silence.
 */
function parse(text: string, path: string): unknown {
  const top: unknown[] = []
  /** The lists and objects that have begun, each with its latest key. */
  const open: { items: unknown[] | Map<string, unknown>; key?: string }[] = [{ items: top }]
  const refuse = (line: number, cause: string): never => {
    throw new TextError(path, line + 1, cause)
  }
  const add = (value: unknown, line: number): void => {
    const { items, key = '' } = open.at(-1)!
    if (Array.isArray(items)) items.push(value)
    else if (!items.has(key) || isDeepStrictEqual(items.get(key), value)) items.set(key, value)
    else refuse(line, `it is not valid JSON: Duplicate key '${key}'`)
  }
  const visitor: JSONVisitor = {
    onArrayBegin: () => void open.push({ items: [] }),
    onArrayEnd: (_offset, _length, line) => add(open.pop()!.items, line),
    onObjectBegin: () => void open.push({ items: new Map() }),
    onObjectProperty: (key) => void Object.assign(open.at(-1)!, { key }),
    onObjectEnd: (_offset, _length, line) => add(Object.fromEntries(open.pop()!.items as Map<string, unknown>), line),
    onLiteralValue(value, offset, length, line) {
      if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
        refuse(line, `the number ${text.substr(offset, Math.min(length, 30))} is beyond 2^53, and would be rounded`)
      add(value, line)
    },
    onError(code, offset, _length, line) {
      const words = printParseErrorCode(code).replace(/\B[A-Z]/g, ' $&')
      refuse(line, `it is not valid JSON: ${text[offset] === '#' ? 'remove the comment' : words.toLowerCase()}`)
    },
  }
  visit(text, visitor, { allowTrailingComma: true })
  return top[0]
}

/** A pipe has no size, so only reading tells. */
function readUpTo(path: string, most: number): Buffer {
  const [file, bytes] = [openSync(path, 'r'), Buffer.allocUnsafe(most + 1)]
  try {
    for (let length = 0; length <= most;) {
      const count = readSync(file, bytes, { offset: length })
      if (count === 0) return bytes.subarray(0, length)
      length += count
    }
    throw new Error(tooLarge(most))
  } finally {
    closeSync(file)
  }
}

export function hasUsersIn(definitions: string): boolean {
  try {
    return Object.keys(readDefinitionsFile(definitions).users ?? []).length > 0
  } catch (error) {
    // The listener reports it.
    if (error instanceof DefinitionsError) return true
    throw error
  }
}
