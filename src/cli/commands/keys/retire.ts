/** `compasso keys retire`: prepares a stopped host for a new secret. */

import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { commandAfterStart } from '../../../platform/base/installation.ts'
import { readCompose } from '../../../platform/config/compose.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { retireKeys } from '../../../platform/keys/retired.ts'
import { Failure } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'

type Options = { yes?: true; json?: true }

const UNCHANGED = 'no key was retired'

const HELP = `
Stop all hosts, run this on each with its DATA_DIR, and start them with the new secret. The command deletes the
cluster's key, and all key files and tokens stop working. Their schedules and AMQP bindings go on.

Examples:
  ./compasso keys retire
`

export function defineRetire(command: Command): void {
  command
    .description('Retire all keys of a stopped host, so that it can take a new secret.')
    .option('-y, --yes', 'do not ask')
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(retire)
}

async function retire({ yes, json }: Options): Promise<void> {
  const stopped = await import('../reset/stopped.ts')
  // Under Compose, the owner of the keys cannot read the data.
  const requireStopped = readCompose() === null ? stopped.requireStopped : stopped.requireNoBroker
  const config = loadConfig()
  const { keysDir } = config
  if (!existsSync(keysDir)) throw new Failure(`${keysDir} does not exist — set DATA_DIR or KEYS_DIR as for the cluster`)
  await requireStopped(config, UNCHANGED)
  if (!yes) await confirm('All key files and tokens will stop working. Go on?', UNCHANGED)
  // The cluster may have been started while the question was open.
  await requireStopped(config, UNCHANGED)
  const retired = retireKeys(keysDir)
  if (json) return printJson({ retired })
  print('This host can take a new secret. Repeat this on all other hosts before you start any.')
  if (retired.length === 0) return
  print(`Then make new keys with ${commandAfterStart()} keys add, for: ${retired.join(', ')}.`)
  print(`They inherit no limits, so repeat the options that ${commandAfterStart()} keys list shows.`)
}
