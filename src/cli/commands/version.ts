/** `compasso version`: the same as `--version`. */
import type { Command } from 'commander'
import { version } from '../../platform/base/version.ts'
import { print, printJson } from '../terminal/output.ts'

export function addVersion(program: Command): void {
  program
    .command('version')
    .description('Show the version of this tool.')
    .option('--json', 'print JSON: {"version": …}')
    .addHelpText('after', '\nExamples:\n  ./compasso version\n')
    .action(({ json }: { json?: true }) => (json === true ? printJson({ version: version() }) : print(version())))
}
