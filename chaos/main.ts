/**
 * `npm run chaos -- --minutes 5` starts a cluster of its own with many clients, injects random faults, and prints a verdict.
 * Ctrl-C ends it early, with a verdict on the run so far.
 */
import { parseArgs } from 'node:util'
import { isMissing } from '../test/support/hostile/tools.ts'
import { runAmqpChaos } from './amqp/run.ts'
import { runChaos } from './chaos.ts'
import type { Fault } from './fault.ts'
import { outage } from './pipeline/outage.ts'
import { killAndWait } from './server-faults.ts'
import { FAULTS } from './storm.ts'

const USAGE = `usage: npm run chaos -- [--minutes 5 | --jobs 100000] [--seed S] [--servers 3] [--faults "kill,pause"] [--keep-all]
       npm run chaos -- --amqp [--minutes 5] [--seed S] [--servers 3] [--faults "kill,pause"]
faults: ${FAULTS.map(({ kind }) => kind).join(', ')}`

/** With `--amqp`, these come beside the faults of listeners and brokers. */
const AMQP_KINDS = ['kill', 'pause', 'kill all servers', 'pause all servers']

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string' },
      jobs: { type: 'string' },
      seed: { type: 'string' },
      servers: { type: 'string' },
      faults: { type: 'string' },
      'keep-all': { type: 'boolean' },
      amqp: { type: 'boolean' },
    },
  })
  if (values.jobs !== undefined && values.minutes !== undefined) throw new Error(`give --jobs or --minutes\n${USAGE}`)
  if (values.jobs !== undefined && values.amqp) throw new Error(`give --jobs or --amqp\n${USAGE}`)
  const jobs = values.jobs === undefined ? null : Math.floor(number(values.jobs, 1, 500_000))
  const minutes = jobs === null ? number(values.minutes ?? '5', 0.05, 24 * 60) : Number.POSITIVE_INFINITY
  const seed = number(values.seed ?? String(Date.now() % 1_000_000), 0, 2 ** 31)
  const servers = number(values.servers ?? '3', 1, 9)
  const kinds = values.faults?.split(',') ?? (values.amqp ? AMQP_KINDS : FAULTS.map(({ kind }) => kind))
  const faults = jobs !== null && values.faults === undefined ? [killAndWait, outage] : usable(kinds)
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => stop.abort())
  if (values.amqp) return (await runAmqpChaos({ minutes, seed, servers, faults, signal: stop.signal })) ? 0 : 1
  const forgets = values['keep-all'] !== true
  return (await runChaos({ minutes, jobs, seed, servers, faults, forgets, signal: stop.signal })) ? 0 : 1
}

function number(text: string, least: number, most: number): number {
  const value = Number(text)
  if (text.trim() === '' || !(value >= least && value <= most))
    throw new Error(`${JSON.stringify(text)} is not a number from ${least} to ${most}\n${USAGE}`)
  return value
}

/** The faults of these kinds whose tools are installed. In CI a missing tool is an error (tools.ts). */
function usable(kinds: readonly string[]): Fault[] {
  return kinds.flatMap((kind) => {
    const fault = FAULTS.find((one) => one.kind === kind.trim())
    if (fault === undefined) throw new Error(`there is no fault ${JSON.stringify(kind)}\n${USAGE}`)
    const missing = isMissing(...fault.tools)
    if (missing === false) return [fault]
    console.log(`left out: ${kind}: ${missing}`)
    return []
  })
}

// `exit`, because sockets or timers of the cluster may still keep this process alive.
try {
  process.exit(await main())
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exit(1)
}
