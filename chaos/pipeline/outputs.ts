/** The pipeline's verdict: in the files, every job is done once and has exactly one output, at each step. */
import type { Data } from '../../src/client/client.ts'
import { areEqual, linesOf, type PublicFiles } from '../../test/support/files.ts'

/** The first two have a queue of the same name, whose workers send each payload, a number, on to the next. */
export const CHANNELS = ['step-1', 'step-2', 'outputs'] as const
export const QUEUES = CHANNELS.slice(0, -1)

/** The queue of living.ts. */
export const LIVING = 'long-jobs'

export const isOfPipeline = ({ queue, channel }: Data): boolean =>
  [...CHANNELS, LIVING].some((name) => name === (queue ?? channel))

export type Outputs = {
  missing: number
  doubled: number
  madeUp: number
  /** The attempts before those that counted. */
  repeated: number
  /** A line for each finding. */
  wrong: string[]
}

/** @param sent the jobs 0 to `sent` − 1 were enqueued */
export function judgeOutputs(sent: number, files: PublicFiles): Outputs {
  const outputs: Outputs = { missing: 0, doubled: 0, madeUp: 0, repeated: 0, wrong: [] }
  for (const server of Object.keys(files).slice(0, areEqual(files) ? 1 : undefined)) {
    const effective = (name: string): Data[] => linesOf(files, server, name).filter(({ skipped }) => !skipped)
    const note = (kind: 'missing' | 'doubled' | 'madeUp', what: string): void => {
      outputs[kind]++
      if (outputs.wrong.length < 1000) outputs.wrong.push(`${server}: ${what}`)
    }
    const compare = (expected: readonly unknown[], found: readonly unknown[], where: string): void => {
      const counts = new Map(expected.map((one) => [one, 0]))
      for (const one of found) {
        if (counts.has(one)) counts.set(one, counts.get(one)! + 1)
        else note('madeUp', `${JSON.stringify(one)} is ${where}, but nobody sent it`)
      }
      for (const [one, count] of counts)
        if (count !== 1) note(count === 0 ? 'missing' : 'doubled', `${one} is ${where} ${count} times`)
    }
    const [messages, events] = [effective('publications.jsonl'), effective('queues.jsonl')]
    const jobs = Array.from({ length: sent }, (_, job) => job)
    for (const name of CHANNELS) {
      const lines = messages.filter(({ channel }) => channel === name)
      compare(jobs, column(lines, 'payload'), `a payload in ${name}`)
      if (!QUEUES.includes(name)) continue
      const done = events.flatMap((line) => (line.queue === name ? ((line.done as Data[] | undefined) ?? []) : []))
      compare(column(lines, 'n'), column(done, 'n'), `done in ${name}`)
      for (const { attempt = 1 } of done) outputs.repeated += (attempt as number) - 1
    }
  }
  return outputs
}

const column = (rows: readonly Data[], field: string): unknown[] => rows.map((row) => row[field])
