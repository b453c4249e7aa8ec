/** Chooses rows of the table of troubles, and fills in their texts for the commands and for the console's page. */
import { shellArguments } from './shell.ts'
import { OF_QUEUES, OF_SCHEDULES, type Row, type Words } from './troubles.ts'

/** A function gives the arguments of a command. It gets the options that follow, which may have to come first. */
type Value = string | number | Words | ((options: string) => string)
export type Values = Readonly<Record<string, Value>>

/** A row with the values for its texts. */
export type Diagnosis = { row: Row; values?: Values }

/** `command` is what this reader types to run the command line. */
export type Reader = { language: 'en' | 'pt'; command: string }

/** The parts at odd indexes are commands. A value is never searched for commands or for further values. */
export function fillIn(words: Words, values: Values, { language, command }: Reader): string[] {
  const chosen = ([english, portuguese]: Words): string => (language === 'pt' ? portuguese : english)
  const textOf = (_: string, name: string, options: string): string => {
    const value = values[name]!
    if (typeof value === 'function') return value(options.trim())
    return (typeof value === 'object' ? chosen(value) : value) + options
  }
  return chosen(words)
    .split('`')
    .map((part, index) =>
      index % 2 === 0
        ? part.replace(/\{(\w+)\}()/g, textOf)
        : command + part.slice('compasso'.length).replace(/\{(\w+)\}(.*)/, textOf),
    )
}

type Reported = { kind: keyof typeof OF_QUEUES; since?: number; at_least?: true; job?: number }

/** The fields of a queue in the reply of `queues` that tell of troubles. */
type TroubledQueue = {
  queue: string
  troubles: readonly Reported[]
  serial: boolean
  dead: number
  workflow?: true
  held_by?: number
  untaken_large?: number
  expiry_stopped?: true
}

/** `name` is the queue's name for people, and `typed` makes the arguments of a command that begin with the queue. */
export type QueueNaming = { name: string; typed(names: readonly string[], ...options: string[]): string }

/** `isReported` says that it is one of the queue's `troubles`. Without `hasRemedy`, another remedy comes first. */
export type QueueDiagnosis = Diagnosis & Reported & { isReported: boolean; hasRemedy: boolean }

/** A server of a later version may report a kind that the table lacks. */
const rowOfUnknown = (kind: string): Row => ({ name: [kind, kind], remedy: OF_QUEUES.no_progress.remedy })

const describeDead = (dead: number): Words =>
  dead === 1
    ? ['a job is dead', 'uma tarefa está morta']
    : [`${dead.toLocaleString('en')} jobs are dead`, `${dead.toLocaleString('pt-BR')} tarefas estão mortas`]

/** The queue's `troubles`, followed by the dead or large job for which others wait. */
export function diagnoseQueue(view: TroubledQueue, { name, typed }: QueueNaming): QueueDiagnosis[] {
  const { troubles, held_by: holder, untaken_large: large } = view
  const blockers: Reported[] = []
  if (holder !== undefined) blockers.push({ kind: view.serial ? 'held_queue' : 'held_key', job: holder })
  if (large !== undefined) blockers.push({ kind: 'untaken_large', job: large })
  const isOfLostKey = typed([]).includes('amqp.amq.rabbitmq.lost_')
  // A worker would take the messages of these queues away from where they belong.
  const unserved = isOfLostKey ? 'lost_key' : view.expiry_stopped ? 'stopped_expiry' : 'no_worker'
  const warnsOfWorkers = unserved !== 'no_worker' && troubles.some(({ kind }) => kind === 'no_worker')
  // Damaged jobs are dead too, but cannot be retried. The advice for other dead jobs follows once they are dropped.
  const hasDamaged = troubles.some(({ kind }) => kind === 'damaged_jobs')
  return [...troubles, ...blockers].map((trouble, index) => {
    const { kind, job: n = 0 } = trouble
    const values: Values = {
      name,
      n,
      dead: describeDead(view.dead),
      queue: (options) => typed([], options),
      id: () => typed(['ID']),
      // In a queue of workflows, a command would take the number for an id.
      job: () => (view.workflow ? typed([], `--number ${n}`) : typed([String(n)])),
    }
    const usual: Row = OF_QUEUES[kind === 'no_worker' ? unserved : kind] ?? rowOfUnknown(kind)
    const row: Row = trouble.at_least ? { ...usual, isWatched: true } : usual
    const hasRemedy = !(hasDamaged && kind === 'dead_jobs') && !(warnsOfWorkers && kind === 'growing_backlog')
    return { ...trouble, row, values, isReported: index < troubles.length, hasRemedy }
  })
}

type Problem = { reason: keyof typeof OF_SCHEDULES; description: string }

/** @param channelOption `--channel` with its value, already quoted */
export function diagnoseSchedule(
  { schedule, channel }: { schedule: string; channel: string },
  { reason, description }: Problem,
  channelOption: string,
): Diagnosis {
  const isOfLostKey = reason === 'no_right' && description.endsWith('keys lost')
  return {
    row: OF_SCHEDULES[isOfLostKey ? 'lost_key' : reason] ?? {
      name: ['{description}', '{description}'],
      remedy: OF_SCHEDULES.late.remedy,
    },
    values: { description, schedule: shellArguments([schedule], channelOption), channel: shellArguments([channel]) },
  }
}
