/** The folder in a server's directory for everything that differs between servers. See store/directory/layout.ts. */
import { join } from 'node:path'

export const PRIVATE = 'private'

export const privateFolder = (directory: string): string => join(directory, PRIVATE)
