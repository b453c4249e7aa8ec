/**
 * The two packages with native code. They are loaded on first use, because most clients need neither, and npm does not
 * install them with `compasso-client`.
 */
import { createRequire } from 'node:module'

/** The versions in package.json, which a program that is bundled cannot read. */
const VERSIONS = { zeromq: '6.8.0', 'sodium-native': '5.2.0' }

/** A program that is bundled as CommonJS has no `import.meta.url`. */
export const requireNative = createRequire(import.meta.url ?? __filename)

/** @returns the text of an error if the package is not installed, otherwise null */
export function missingPackage(name: keyof typeof VERSIONS, neededBy: string): string | null {
  try {
    requireNative.resolve(name)
    return null
  } catch {
    return `${neededBy} needs the package ${name}; install it with: npm install ${name}@${VERSIONS[name]}`
  }
}
