/** The folder in a server's directory for everything that differs between servers. store/layout.ts has the rules. */
import { join } from 'node:path'

export const PRIVATE = 'private'

export const privateFolder = (directory: string): string => join(directory, PRIVATE)
