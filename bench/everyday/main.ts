/** `npm run bench:everyday` measures the loads of ordinary applications, on nodes and on RabbitMQ. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { join } from 'node:path'
import { runProgram, say } from '../program.ts'
import { buildRevision, root } from '../revision.ts'
import { diskFor } from './disk.ts'
import { type Options, readOptions, USAGE } from './options.ts'
import { describe, isImageNode, OWN, type Results } from './results.ts'
import { QUEUE_TYPES, type Row } from './rows.ts'
import { startCompasso, startRabbitmq } from './systems.ts'
import { type Entrant, measureRows } from './turns.ts'

const sayProgress = (text: string): void => say(`after ${Math.round(process.uptime())} s, ${text}`)

async function main(options: Options): Promise<void> {
  const imageNode = /=node:([\d.]+)/.exec(readFileSync(join(root, 'Dockerfile'), 'utf8'))![1]!
  const machine = { cores: availableParallelism(), cpu: cpus()[0]!.model, node: process.versions.node, imageNode }
  if (!isImageNode(machine)) say(`the nodes run on Node.js ${machine.node}, but the image has ${imageNode}`)
  const others = options.against.map(buildRevision)
  const results: Results = { machine, rabbitmq: null, lengths: options.lengths, failed: [], everyday: {} }
  const save = (): void => {
    if (options.out !== null) writeFileSync(options.out, JSON.stringify(results, null, 2))
  }
  // A path that cannot be written fails now. The results of an earlier run stay until a row is measured.
  if (options.out !== null) appendFileSync(options.out, '')
  const disk = diskFor(options.rows)
  for (const nodes of new Set(options.rows.map((row) => row.nodes))) {
    sayProgress(`starting clusters of ${nodes}`)
    const rows = options.rows.filter((row) => row.nodes === nodes)
    const named = (names: readonly string[]): Row[] => rows.filter(({ name }) => names.includes(name))
    const setup = { nodes, variables: disk.variables }
    const entrants: Entrant[] = [{ system: await startCompasso({ name: OWN, root }, setup), rows }]
    const againstIn = named(options.againstIn)
    for (const version of againstIn.length > 0 ? others : [])
      entrants.push({ system: await startCompasso(version, setup), rows: againstIn })
    // Each type has a RabbitMQ of its own, so that neither pays for the other's queues. Classic ones have no copies.
    const rowsOf = nodes === 1 ? { classic: rows, quorum: named(options.quorumIn) } : { classic: [], quorum: rows }
    for (const type of QUEUE_TYPES) {
      if (options.rabbitmq === null || rowsOf[type].length === 0) continue
      const system = await startRabbitmq(options.rabbitmq, type, setup)
      results.rabbitmq = system.version
      entrants.push({ system, rows: rowsOf[type] })
    }
    const processes = entrants.map(({ system }) => `${system.name} ${Object.values(system.pids)}`)
    sayProgress(`their processes are: ${processes.join('; ')}`)
    await measureRows(rows, entrants, disk, options.lengths, {
      found(row, rounds) {
        results.everyday[row] = rounds
        save()
        sayProgress(`${row} is measured`)
        console.log(`${describe(row, results.everyday)}\n`)
      },
      failed(text) {
        results.failed.push(text)
        save()
        say(`FAILED: ${text}`)
        process.exitCode = 1
      },
    })
  }
}

await runProgram(USAGE, (args) => main(readOptions(args)))
// The clients of a failed row would go on reconnecting.
process.exit()
