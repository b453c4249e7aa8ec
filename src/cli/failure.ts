/** How a command fails: one line that a person can read, and an exit code for programs. */

import { CallError } from '../client/error.ts'
import { commandName } from '../platform/base/installation.ts'
import { NEEDS_LOGIN } from '../protocol/rights.ts'
import { hasLogin } from './cluster/rights.ts'

/** The exit codes. docs/reference/commands.md and `--help` list them too. */
export const EXIT = {
  ok: 0,
  /** The request was refused, or a check found something wrong. */
  failed: 1,
  /** The command line or an environment variable is invalid; nothing was changed. */
  usage: 2,
  /** Nothing listens at the address, or no answer came in time. The same command may succeed later. */
  unreachable: 3,
  /** Ctrl-C. */
  interrupted: 130,
} as const

/** Why a command failed. The message is one line: what is wrong, then, if possible, what to do about it. */
export class Failure extends Error {
  readonly exitCode: number

  /** @param exitCode one of EXIT */
  constructor(message: string, exitCode: number = EXIT.failed) {
    super(message)
    this.exitCode = exitCode
  }
}

/** The failure for a command line or an input that is invalid. */
export const misuse = (message: string): Failure => new Failure(message, EXIT.usage)

const FILE_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or folder',
  EACCES: 'permission denied',
  EISDIR: 'this is a folder, not a file',
  ENOTDIR: 'part of this path is a file, not a folder',
  EROFS: 'the file system is read-only',
  ENOSPC: 'the disk is full',
}

/** Describes an error of the file system; null for other errors. */
export function fileError({ code, path }: NodeJS.ErrnoException): string | null {
  const why = FILE_ERRORS[code ?? '']
  return why === undefined || path === undefined ? null : `${path}: ${why}`
}

/** What to do about an error code of the cluster, if the error's description does not say it. */
const HINTS: Readonly<Record<string, string>> = {
  key_refused:
    "KEY_FILE must be a current file from the operator's compasso keys add; on the cluster's host, set ACCESS=keys",
  unknown_channel: `${commandName()} channels lists all channels, ${commandName()} channel NAME creates one`,
  unknown_user: `${commandName()} users lists all users; ${commandName()} login NAME adds one`,
  unknown_service: `${commandName()} call lists all services`,
  unauthorised: `${commandName()} login NAME asks for the password`,
}

/** A call that got no final answer. Its description is the cause that was found. */
export class Unanswered extends CallError {
  readonly advice: string

  constructor(code: string, cause: string, advice: string) {
    super(code, cause, true)
    this.advice = advice
  }
}

export function hintFor(error: CallError): string | undefined {
  if (error instanceof Unanswered) return `a write may still take effect; ${error.advice}`
  if (error.reason === 'wrong_port') return 'check BROKER_URL, or the addresses in KEY_FILE'
  if (error.reason === 'unknown_queue') {
    const lists = `${commandName()} queues lists all queues, ${commandName()} queue set NAME makes one`
    return `${lists}; a queue in a virtual host needs --vhost`
  }
  if (error.reason === 'unknown_dead_to') return `${commandName()} queue set NAME makes one`
  if (error.description === NEEDS_LOGIN.description)
    return "set COMPASSO_USER and COMPASSO_PASSWORD, or run this as the cluster's user on its host"
  if (error.code === 'key_refused' && hasLogin())
    return 'check COMPASSO_USER and COMPASSO_PASSWORD; a cluster with ACCESS=keys needs KEY_FILE instead'
  if (error.reason === 'no_right' && hasLogin())
    return "the cluster's operator changes permissions with rabbitmqctl set_permissions"
  if (error.reason === 'no_right') return "the cluster's operator changes rights with compasso keys set"
  if (error.reason === 'operator_only') return undefined
  return HINTS[error.code]
}
