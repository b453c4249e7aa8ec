/** For `catch`: gives a value in place of a file or folder that does not exist, and throws any other error. */
export const ifMissing =
  <T>(value: T) =>
  (error: NodeJS.ErrnoException): T => {
    if (error.code === 'ENOENT') return value
    throw error
  }
