/** `compasso queue dead`: the dead jobs, grouped by their errors. */
import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { DAMAGED_GROUP } from '../../../protocol/display/troubles.ts'
import { quote } from '../../../protocol/errors.ts'
import type { DeadGroup, DeadPage } from '../../../services/queues/view.ts'
import { withClient } from '../../cluster/session.ts'
import { Failure } from '../../failure.ts'
import { printJson, printTable, say } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'
import { quotedName, typedName } from '../../terminal/queue-names.ts'
import { describeJob, nameOf } from './ids.ts'
import { readQueue } from './list.ts'

/** The jobs of one `queue.retry` or `queue.drop`. */
export type Part = { jobs: number[]; dead_since?: number }
type Group = DeadGroup & { parts: Part[] }

const HELP = `
Errors that differ only in numbers, ids and mail addresses are in one group, and # stands for those parts.
Status and exit codes, as in "HTTP 404", keep groups apart.

Examples:
  ./compasso queue dead emails
  ./compasso queue retry emails --group 5f0c1a9e42
`

export function addDead(queue: Command): void {
  queue
    .command('dead')
    .description('Count the dead jobs of a queue by their errors, largest group first.')
    .argument('<queue>')
    .option('--json', 'print JSON: {"groups": […]}')
    .addHelpText('after', HELP)
    .action(async (name: string, { json }: { json?: true }) => {
      const { groups, examples } = await withClient(async (client) => {
        const groups = await readGroups(client, name)
        return { groups, examples: json === true ? [] : await examplesOf(client, name, groups) }
      })
      if (json === true) return printJson({ groups: groups.map(({ parts: _, ...group }) => group) })
      if (groups.length === 0) return say(`queue ${quotedName(name)} has no dead jobs`)
      printTable(
        ['group', 'jobs', 'error', 'example'],
        groups.map(({ group, jobs, pattern, error }, index) => [
          group,
          jobs.length,
          pattern,
          `${examples[index]}${error === pattern ? '' : `: ${error}`}`,
        ]),
      )
      const command = (verb: string, group: string): string =>
        `${commandName()} queue ${verb} ${typedName(name, [], `--group ${group}`)}`
      const retriable = groups.find(({ group }) => group !== DAMAGED_GROUP)
      if (retriable !== undefined) say(`to run a group again — ${command('retry', retriable.group)}`)
      if (groups.some(({ group }) => group === DAMAGED_GROUP))
        say(`a job whose message is lost to damage can only be dropped — ${command('drop', DAMAGED_GROUP)}`)
    })
}

async function examplesOf(client: Client, queue: string, groups: Group[]): Promise<string[]> {
  const hasIds = groups.length > 0 && (await readQueue(client, queue))?.workflow === true
  const examples: string[] = []
  for (const { jobs } of groups)
    examples.push(describeJob(hasIds ? await nameOf(client, queue, jobs[0]!) : { n: jobs[0]! }))
  return examples
}

async function readGroups(client: Client, queue: string): Promise<Group[]> {
  const groups = new Map<string, Group>()
  for (let after: number | null = 0; after !== null;) {
    const page: DeadPage = await client.call('queue:dead', { queue, after })
    for (const { jobs, ...named } of page.groups) {
      const group = groups.get(named.group) ?? { ...named, jobs: [], parts: [] }
      group.jobs.push(...jobs)
      group.parts.push({ jobs, dead_since: page.dead_since })
      groups.set(named.group, group)
    }
    after = page.next
  }
  return [...groups.values()].sort((a, b) => b.jobs.length - a.jobs.length)
}

/**
 * Leaves out the jobs that somebody has retried or dropped since they were listed.
 * @param listed in the order of their numbers
 */
export async function* stillDead(client: Client, queue: string, listed: Part[]): AsyncGenerator<Part> {
  for (let { jobs: rest } of listed)
    while (rest.length > 0) {
      const page: DeadPage = await client.call('queue:dead', { queue, after: rest[0]! - 1 })
      const dead = new Set(page.groups.flatMap(({ jobs }) => jobs))
      const jobs = rest.filter((n) => dead.has(n))
      if (jobs.length > 0) yield { jobs, dead_since: page.dead_since }
      rest = rest.filter((n) => n > (page.next ?? Number.POSITIVE_INFINITY))
    }
}

/** @returns exactly the jobs that the question has counted */
export async function confirmGroup(
  client: Client,
  queue: string,
  id: string,
  verb: 'retry' | 'drop',
  yes = false,
): Promise<Part[]> {
  const group = (await readGroups(client, queue)).find((one) => one.group === id)
  const hint = `${commandName()} queue dead ${typedName(queue)} lists the groups`
  if (group === undefined)
    throw new Failure(`queue ${quotedName(queue)} has no dead jobs in a group ${quote(id)} — ${hint}`)
  if (yes) return group.parts
  const count = `${group.jobs.length} dead job${group.jobs.length === 1 ? '' : 's'}`
  say(`the group has ${count}, with the error: ${group.pattern}`)
  await confirm(`${verb === 'retry' ? 'Retry' : 'Drop'} ${count}?`, 'nothing was changed')
  return group.parts
}
