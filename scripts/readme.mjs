/** The README of a library, as its package has it. */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from './setup.mjs'

/**
 * The package does not contain the manual, so each link to another file becomes that file's path in the repository.
 * @param {string} folder that of the library, such as `clients/node`
 * @returns {string}
 */
export function packedReadme(folder) {
  return readFileSync(join(root, folder, 'README.md'), 'utf8').replace(
    /\[([^[\]]+)\]\((\.\.\/[^)]+)\)/g,
    (_link, text, target) => `${text} (\`${posix.join(folder, target)}\`)`,
  )
}
