/** The check of `doctor` that names the dead or large jobs for which others wait. */
import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { shellWord } from '../../../platform/text/shell.ts'
import { readQueues } from '../queues/list.ts'
import { type Finding, firstOf, warning } from './finding.ts'

export async function checkQueues(client: Client): Promise<Finding[]> {
  // A plug-in may have taken the service's name, and the other checks say why the servers do not answer.
  const list = await readQueues(client).catch(() => null)
  const held = (list?.queues ?? []).flatMap(({ queue, serial, held_by: n }) => {
    if (n === undefined) return []
    const found = `dead job ${n} holds back ${serial ? 'the serial' : 'the jobs with its key in'} queue ${queue}`
    return warning('queues', found, `${commandName()} queue retry ${shellWord(queue)} ${n}, or the same with drop`)
  })
  const untaken = (list?.queues ?? []).flatMap(({ queue, untaken_large: n }) => {
    if (n === undefined) return []
    const found = `no worker takes large job ${n} of queue ${queue}; older workers and listeners cannot pass it`
    return warning('queues', found, `start an up-to-date one, or ${commandName()} queue drop ${shellWord(queue)} ${n}`)
  })
  return firstOf([...held, ...untaken], 'queues')
}
