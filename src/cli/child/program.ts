/** Finds out why a program cannot run, so that a mistake in its name or its first line does not fail every job. */
import { accessSync, closeSync, constants, openSync, readSync, statSync } from 'node:fs'
import { basename, delimiter, resolve } from 'node:path'
import { encodingOf } from '../../platform/text/decode.ts'
import { escapeJson } from '../../protocol/escape.ts'

const HEAD_BYTES = 512
const SHELL = /^(a|ba|da|k|z)?sh$/
const OTHER_LANGUAGE = /\.(py|[cm]?[jt]s|rb|pl|php)$/
const LINE_ENDS = 'has the line ends of another system (CRLF or CR) — save it with LF, as dos2unix does'
const MARK = 'begins with a byte order mark — save it as UTF-8 without one'

/** @returns the cause and what to do about it, or null if nothing is known to be wrong */
export function whyUnusable(program: string): string | null {
  // Windows also tries extensions.
  if (process.platform === 'win32') return null
  const path = findProgram(program)
  if (path !== undefined) {
    const flaw = flawOf(path)
    return flaw === null ? null : `${quoteWhole(program)} ${flaw}`
  }
  const isPath = program.includes('/')
  if (!isFile(program, constants.F_OK)) return `there is no ${isPath ? 'file' : 'program'} ${quoteWhole(program)}`
  if (isPath) return `${quoteWhole(program)} is not executable — run chmod +x on it`
  return `there is no program ${quoteWhole(program)} — for the file in this folder, put ./ before its name`
}

export function findProgram(name: string): string | undefined {
  const folders = (process.env.PATH ?? '/usr/bin:/bin').split(delimiter)
  const paths = name.includes('/') ? [name] : folders.map((folder) => resolve(folder, name))
  return paths.find((path) => isFile(path, constants.X_OK))
}

function flawOf(path: string): string | null {
  const head = readHead(path)
  if (encodingOf(head) !== 'UTF-8') return `is saved as ${encodingOf(head)} — save it as UTF-8`
  const text = head.toString()
  const line = text.split('\n')[0]!
  if (line.startsWith('#!')) return flawOfInterpreter(line)
  if (/^\0?#\0!/.test(line)) return 'is saved as UTF-16 — save it as UTF-8'
  if (head.includes(0)) return null
  // Any other text is given to sh, which does no harm if it was written for sh.
  if (line.includes('\r')) return LINE_ENDS
  if (line.startsWith('\ufeff') && !/^.#!.*[/ ]sh\s*$/.test(line)) return MARK
  if (!OTHER_LANGUAGE.test(path) && !/^\s+#!(?!.*sh\b)/.test(text)) return null
  return 'does not begin with #!, so sh would run it — name its interpreter in its first line, or before it'
}

function flawOfInterpreter(line: string): string | null {
  const [, first = '', rest = ''] = /^#![ \t]*([^ \t]*)[ \t]*(.*?)[ \t]*$/s.exec(line)!
  if (first === '') return null
  const needed = [first.includes('/') ? first : `./${first}`]
  if (basename(first) === 'env') {
    // Linux passes the rest of the line as one argument, unless -S splits it.
    const whole = process.platform === 'linux' ? rest : rest.split(/[ \t]/)[0]!
    const name = /^-S\s*([\w./+-]+)(?:\s|$)/.exec(rest)?.[1] ?? whole
    if (!/^$|^-|^\S*=/.test(name)) needed.push(name)
  }
  if (line.includes('\r') && needed.some((name) => name.includes('\r') || SHELL.test(basename(name)))) return LINE_ENDS
  const missing = needed.find((name) => findProgram(name) === undefined)
  if (missing === undefined) return null
  const advice = missing.includes(' ') ? 'write env -S in its first line' : 'install it, or change the first line'
  return `needs the interpreter ${quoteWhole(missing)}, which is missing or not executable — ${advice}`
}

function readHead(path: string): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    return head.subarray(0, readSync(file, head))
  } catch {
    // A binary need not be readable.
    return head
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

function isFile(path: string, mode: number): boolean {
  try {
    accessSync(path, mode)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

const quoteWhole = (path: string): string => escapeJson(JSON.stringify(path))
