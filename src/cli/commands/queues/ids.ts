/**
 * Commands name a job by its number, and a workflow by its id. An id may consist of digits and equal the number of
 * another workflow, so nothing is guessed: the kind of the queue and the flag `--number` tell what a word means.
 */
import { CallError, type Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import { misuse } from '../../failure.ts'
import { say } from '../../terminal/output.ts'
import { typedName } from '../../terminal/queue-names.ts'

export const NUMBER_OPTION = ['--number', "in a queue of workflows: take a job's number instead of an id"] as const

export const isJobNumber = (word: string): boolean => /^[1-9]\d{0,14}$/.test(word)

export type NamedJob = { n: number; id?: never } | { id: string; n?: never }

export const describeJob = ({ n, id }: NamedJob): string =>
  id === undefined ? `job ${n}` : `workflow ${escapeControls(quote(id))}`

/** A command for one workflow that a person can paste. @param option already quoted */
export function commandFor(verb: string, queue: string, { n, id }: NamedJob, option = ''): string {
  const job = id === undefined ? typedName(queue, [], `--number ${n}`, option) : typedName(queue, [id], option)
  return escapeControls(`${commandName()} queue ${verb} ${job}`)
}

/**
 * Names an open job as commands take it. The servers name a workflow by its number, and only its message has the id.
 */
export async function nameOf(client: Client, queue: string, n: number): Promise<NamedJob> {
  // The key may lack the right to read this queue.
  const page = await client.call('queue.jobs', { queue, after: n - 1, limit: 1 }).catch(() => null)
  const id = page?.jobs.find((job) => job.n === n)?.id
  return id === undefined ? { n } : { id }
}

/**
 * Calls `send` with the jobs that the words name.
 * @param send must be refused without effect if it gives ids to a plain queue
 */
export async function withNamedJobs<Reply>(
  client: Client,
  { queue, words, number }: { queue: string; words: readonly string[]; number: true | undefined },
  send: (jobs: NamedJob[]) => Promise<Reply>,
): Promise<Reply> {
  const kind = number === true ? 'plain' : await kindOf(client, queue)
  if (kind !== 'plain')
    try {
      return await send(words.map((id) => ({ id })))
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (kind === 'workflow' && error.code === 'not_found' && words.every(isJobNumber))
        say("this queue has workflows, which are named by their ids — for a job's number, add --number")
      if (kind === 'workflow' || error.reason !== 'wrong_kind') throw error
    }
  return send(words.map(numbered))
}

/** The kind is `unknown` if there is no such queue, or the key may change it but not read it. */
async function kindOf(client: Client, queue: string): Promise<'plain' | 'workflow' | 'unknown'> {
  const { queues } = await client.call('queues', { queue })
  if (queues.length === 0) return 'unknown'
  return queues[0]!.workflow === true ? 'workflow' : 'plain'
}

function numbered(word: string): NamedJob {
  if (isJobNumber(word)) return { n: Number(word) }
  throw misuse(`${escapeControls(quote(word))} is invalid here — it must be a job's number, as enqueue prints it`)
}
