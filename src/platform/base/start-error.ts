/** Errors that keep a process from starting, each as one line for the person who starts it. */

const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'cannot be read and written by this user',
  EPERM: 'cannot be read and written by this user',
  EROFS: 'is on a read-only file system',
  ENOSPC: 'is on a file system that is full',
  EDQUOT: 'is on a file system that is full for this user',
  EIO: 'is on a failing disk (EIO)',
  ENOENT: 'cannot be created',
  EEXIST: 'is a file, not a directory',
  ENOTDIR: 'is not a directory, or lies under a file',
  EISDIR: 'is a directory, not a file',
}

/** The error for a file or directory that cannot be used. */
export function unusable(path: string, error: unknown): StartError {
  const { code, message } = error as NodeJS.ErrnoException
  return new StartError(`${path} ${REASONS[code ?? ''] ?? `cannot be used: ${message}`}`)
}

/** The reason why a process cannot start, in one line that says what to do about it. */
export class StartError extends Error {}
