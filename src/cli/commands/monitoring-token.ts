/** `compasso monitoring-token`: prints the token for Prometheus. */
import type { Command } from 'commander'
import { loadConfig } from '../../platform/config/config.ts'
import { derive } from '../cluster/derive.ts'
import { readOperatorsKey } from '../cluster/keys.ts'
import { usesLogin } from '../cluster/login.ts'
import { print, printJson } from '../terminal/output.ts'

const HELP = `
With users or keys, this bearer token opens /metrics, /summary, /audit, /logs and /amqp of the console, and the health
ports. It is derived from the cluster's key, and cannot call services.

Examples:
  ./compasso monitoring-token
  ./compasso monitoring-token --json
`

export function addMonitoringToken(program: Command): void {
  program
    .command('monitoring-token')
    .description('Print the token for metrics and logs.')
    .option('--json', 'print JSON: {"token": …}')
    .addHelpText('after', HELP)
    .action(async ({ json }: { json?: true }) => {
      const config = loadConfig()
      const key = usesLogin(config) ? undefined : readOperatorsKey(config)
      const token = await derive(config, 'monitoringToken', '', key)
      if (json === true) printJson({ token })
      else print(token)
    })
}
