/**
 * Controls how the launcher starts its processes, through files in a folder. The launcher runs a shell script instead of Node
 * (preload.ts). The script waits while the file `<name>.hold` exists. Then it becomes Node, started by the command in
 * `<name>.prefix` if there is one. It stays the same process, so signals and channels work as usual.
 */
import { chmodSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const SCRIPT = `#!/bin/sh
# The last word is the program; options of Node come before it.
for program; do :; done
case $program in
  */server/main.js) name=$SERVER_NAME ;;
  *) name=\${program%/main.js}; name=\${name##*/} ;;
esac
while [ -e "$COMPASSO_TEST_CONTROL/$name.hold" ]; do sleep 0.05; done
prefix=
[ ! -e "$COMPASSO_TEST_CONTROL/$name.prefix" ] || read -r prefix <"$COMPASSO_TEST_CONTROL/$name.prefix"
exec $prefix "$COMPASSO_TEST_NODE" "$@"
`

export type Control = {
  /** Variables for the launcher. */
  env: Record<string, string>
  preload: string
  /** Makes the process wait at its next start until it is released. */
  hold(name: string): void
  release(name: string): void
  /** Starts the process with a command in front of Node. The command's words must not contain spaces. */
  prefix(name: string, command: readonly string[]): void
}

/** @param directory a folder for these files only */
export function createControl(directory: string): Control {
  mkdirSync(directory, { recursive: true })
  const script = join(directory, 'start.sh')
  writeFileSync(script, SCRIPT)
  chmodSync(script, 0o755)
  const path = (name: string, what: string): string => join(directory, `${name}.${what}`)
  return {
    env: {
      COMPASSO_TEST_SCRIPT: script,
      COMPASSO_TEST_CONTROL: directory,
      COMPASSO_TEST_NODE: process.execPath,
    },
    preload: join(import.meta.dirname, 'preload.js'),
    hold: (name) => writeFileSync(path(name, 'hold'), ''),
    release: (name) => rmSync(path(name, 'hold'), { force: true }),
    prefix: (name, command) => replace(path(name, 'prefix'), `${command.join(' ')}\n`),
  }
}

/** Replaces a file at once, so that a reader finds either the old text or the new one. */
export function replace(path: string, text: string): void {
  writeFileSync(`${path}.new`, text)
  renameSync(`${path}.new`, path)
}
