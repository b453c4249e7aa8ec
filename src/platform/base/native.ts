/**
 * The packages with native code. They are loaded on first use, because most clients need none, and npm does not
 * install them with `compasso-client`.
 */
import { createRequire } from 'node:module'

/** The versions in package.json, which a program that is bundled cannot read. */
const VERSIONS = { zeromq: '6.8.0', 'sodium-native': '5.3.0' }

/** A program that is bundled as CommonJS has no `import.meta.url`. */
export const location = import.meta.url ?? __filename
/** This module, or the CommonJS file of the package. Any other file is an application's bundle. */
const OWN_FILE = /src.(?:platform.base.native\.[jt]s|client.client\.cjs)$/

export const requireNative = createRequire(location)

/** Bun lacks functions of libuv that zeromq calls, and aborts the process at the first socket. */
export const CAN_RUN_ZEROMQ = process.versions.bun === undefined

/** @returns the text of an error if the package is not installed, otherwise null */
export function missingPackage(name: keyof typeof VERSIONS, neededBy: string): string | null {
  try {
    requireNative.resolve(name)
    return null
  } catch {
    const need = `${neededBy} needs the package ${name}`
    const command = `npm install ${name}@${VERSIONS[name]}`
    if (OWN_FILE.test(location)) return `${need}; install it with: ${command}`
    return (
      `${need}, whose native code cannot be part of the bundle ${location}; run ${command} in the bundle's folder, ` +
      'or ship node_modules and keep the library external (esbuild: --packages=external; Next.js: serverExternalPackages)'
    )
  }
}
