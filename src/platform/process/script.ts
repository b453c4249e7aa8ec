/** Compiles a script, with the code that V8 has stored for it. If V8 refuses that code, it compiles the text. */
import type { Script } from 'node:vm'

// An import of Node's own modules would load all their lazy parts.
const { chmodSync, existsSync, readFileSync, writeFileSync } = process.getBuiltinModule('node:fs')
const vm = process.getBuiltinModule('node:vm')

/** Two builds of Node may have one version of V8, which then accepts the other's code and runs it wrongly. */
const codeFileOf = (filename: string): string => `${filename}-${process.version}-${process.platform}-${process.arch}.v8`

export function compileScript(filename: string): Script {
  const cachedData = existsSync(codeFileOf(filename)) ? readFileSync(codeFileOf(filename)) : undefined
  return new vm.Script(readFileSync(filename, 'utf8'), { filename, cachedData })
}

/** V8 does not notice every change of the text, so whoever changes a script must remove its stored code. */
export function storeCode(filename: string, script: Script): void {
  writeFileSync(codeFileOf(filename), script.createCachedData())
  // The program may make its files private, and run as another user later.
  chmodSync(codeFileOf(filename), 0o644)
}
