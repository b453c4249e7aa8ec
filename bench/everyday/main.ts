/** `npm run bench:everyday` measures the loads of ordinary applications, on nodes and on RabbitMQ. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { join } from 'node:path'
import { runProgram, say } from '../program.ts'
import { buildRevision, root } from '../revision.ts'
import { type Options, readOptions, USAGE } from './options.ts'
import { describe, isImageNode, OWN, type Results } from './results.ts'
import { type System, startCompasso, startRabbitmq } from './systems.ts'
import { measureRows } from './turns.ts'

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
  for (const nodes of new Set(options.rows.map((row) => row.nodes))) {
    sayProgress(`starting clusters of ${nodes}`)
    const rows = options.rows.filter((row) => row.nodes === nodes)
    const needsOthers = rows.some(({ name }) => options.againstIn.includes(name))
    const systems: System[] = []
    for (const version of [{ name: OWN, root }, ...(needsOthers ? others : [])])
      systems.push(await startCompasso(version, nodes))
    if (options.rabbitmq !== null) {
      const rabbitmq = await startRabbitmq(options.rabbitmq, nodes)
      results.rabbitmq = rabbitmq.version
      systems.push(rabbitmq)
    }
    sayProgress(`their processes are: ${systems.map(({ name, pids }) => `${name} ${Object.values(pids)}`).join('; ')}`)
    await measureRows(rows, systems, options, {
      found(row, rounds) {
        results.everyday[row] = rounds
        save()
        sayProgress(`${row} is measured`)
        console.log(`${describe(row, rounds)}\n`)
      },
      failed(text) {
        results.failed.push(text)
        say(`FAILED: ${text}`)
        process.exitCode = 1
      },
    })
    await Promise.all(systems.map((system) => system.stop()))
  }
}

await runProgram(USAGE, (args) => main(readOptions(args)))
// The clients of a failed row would go on reconnecting.
process.exit()
