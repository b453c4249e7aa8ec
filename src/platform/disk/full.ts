/** Tells a full disk from other errors. */

const FULL: ReadonlySet<string | undefined> = new Set(['ENOSPC', 'EDQUOT'])

/** Whether an error says that the disk is full. */
export const isFull = (error: Error): boolean => FULL.has((error as NodeJS.ErrnoException).code)
