/** Says in sentences what is damaged, what a salvage loses, and what the operator must do afterwards. */
import { relative } from 'node:path'
import { commandAfterStart } from '../../platform/base/installation.ts'
import { count } from '../../platform/logger/phrases.ts'
import { describeWrites } from '../../protocol/discards.ts'
import { quote } from '../../protocol/errors.ts'
import type { Gap } from '../../protocol/losses.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { ROUTES_LOG } from '../../services/queues/listeners/logs.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import { type CheckedFile, sizeOf } from './blocks.ts'
import type { KeyDamage } from './keys.ts'
import type { QueueReport } from './queues.ts'
import { Ranges } from './ranges.ts'
import type { Rebuilt } from './rebuild.ts'
import type { Survey } from './survey.ts'

export type Findings = {
  dataDir: string
  survey: Survey
  /** Null if the folder stays. */
  rebuilt: Rebuilt | null
  keys: KeyDamage
  /** The path of ref's state, if that is damaged. */
  refFile: string | null
  /** The lines for which nothing but the correction of a bit speaks. */
  unproven: readonly Gap[]
}

const section = (title: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)]

const onlyIf = (condition: unknown, line: string): string[] => (condition ? [line] : [])

const ONE_BIT = '1 flipped bit, which can be put right'

export function describeFindings(findings: Findings): string[] {
  const { rebuilt } = findings
  const losses = rebuilt === null ? [] : describeLosses(findings.survey, rebuilt)
  const queues = rebuilt?.queues.flatMap(describeQueue) ?? []
  return [
    ...section('Damaged:', describeDamage(findings)),
    ...(losses.length + queues.length === 0 ? ['No message, job or declaration is lost.'] : section('Lost:', losses)),
    ...section('Queues:', queues),
    ...section('Afterwards:', describeTasks(findings)),
  ]
}

function describeFile({ path, size, covered, corrected, wrong }: CheckedFile): string {
  if (wrong.size === 0) return `${count(corrected.size, 'flipped bit')}, which can be put right`
  if (sizeOf(path) === 0) return 'missing or empty'
  if (size < covered) return `truncated at byte ${size} of ${covered}`
  return covered === 0
    ? 'unreadable'
    : `${count(wrong.size, 'block')} with a wrong checksum, from byte ${[...wrong][0]} on`
}

function describeDamage({ dataDir, survey, keys, refFile }: Findings): string[] {
  const nameOf = (path: string): string => relative(dataDir, path)
  return [
    ...survey.damaged.map((file) => `${nameOf(file.path)}: ${describeFile(file)}`),
    ...onlyIf(survey.otherDamage, `${nameOf(survey.directory)}: ${survey.otherDamage}`),
    ...keys.paths.map((path) => `${nameOf(path)}: ${path === keys.flipped ? ONE_BIT : 'unreadable'}`),
    ...(refFile === null ? [] : [`${nameOf(refFile)}: unreadable; the node makes it again`]),
  ]
}

function describeLosses({ stored, manifest, cut, lineageFiles }: Survey, rebuilt: Rebuilt): string[] {
  const { gaps, position, discarded, mayLackEnd, stateLostAt, queues } = rebuilt
  const byLog = new Map(gaps.map(({ log }) => [log, new Ranges()]))
  for (const { log, first, last } of gaps) byLog.get(log)!.add(first, last)
  const names = queues.map(({ queue }) => quote(queue)).join(', ')
  return [
    ...[...byLog].map(([log, ranges]) => `the lines of ${log}.jsonl at the positions ${ranges}`),
    ...onlyIf(
      byLog.has(PUBLICATIONS) && queues.length > 0,
      `A job's number is its position. Lost jobs that are not listed below may have been in any queue: ${names}.`,
    ),
    ...onlyIf(
      stateLostAt > 0,
      `the state at position ${stateLostAt}. It was made again from the lines, so whatever only expired lines had is lost.`,
    ),
    ...onlyIf(stored === null, 'the checksums of the public files. Their lines can be read, but are not proven whole.'),
    ...onlyIf(
      cut > 0 && manifest === null,
      'the checksums of archive/. Its lines can be read, but are not proven whole.',
    ),
    ...onlyIf(
      [...lineageFiles.values()].some(({ wrong }) => wrong.size > 0),
      'the keys and users of some finished jobs whose payloads have expired. An erasure may take their results too.',
    ),
    ...onlyIf(
      mayLackEnd,
      `any writes after position ${position}. Repeat the erasures and changes of passwords from just before the stop.`,
    ),
    ...(discarded !== null && discarded.names.length + discarded.logs.length > 0
      ? [
          `The journal's unreadable end has ${describeWrites(discarded, Number.POSITIVE_INFINITY)}. ` +
            'Those after that position were either never confirmed, or are lost.',
        ]
      : []),
  ]
}

function describeQueue({ queue, isMadeAgain, lost, mayRunAgain }: QueueReport): string[] {
  const dead = new Ranges()
  for (const n of lost) dead.add(n)
  return [
    ...onlyIf(isMadeAgain, 'is made again with default settings; set its settings and its retention again'),
    ...onlyIf(dead.size, `has ${count(dead.size, 'lost job')}, dead with the reason "damaged": ${dead}`),
    ...onlyIf(mayRunAgain.size, `has ${count(mayRunAgain.size, 'job')} that may run again: ${mayRunAgain}`),
  ].map((text) => `queue ${quote(queue)} ${text}`)
}

function describeTasks({ rebuilt, keys, unproven }: Findings): string[] {
  const command = commandAfterStart()
  const lacks = (log: string): boolean => rebuilt !== null && (rebuilt.stateLostAt > 0 || rebuilt.unapplied.has(log))
  const { schedules = [], lockedUsers = [] } = rebuilt ?? {}
  const { users = [], permissions = [] } = rebuilt?.lockedForAmqp ?? {}
  const places = unproven.map(({ log, first, last }) => `${first}-${last} of ${log}.jsonl`)
  return [
    ...onlyIf(
      places.length,
      'One in 32,768 edits looks like a flipped bit, and would stay. If somebody may have edited the files, check ' +
        `the lines with the positions ${places.join(', ')}.`,
    ),
    ...onlyIf(
      lacks(QUEUES_LOG),
      `Queues and schedules may lack changes. Check ${command} queues and ${command} schedules.`,
    ),
    ...onlyIf(
      rebuilt?.queues.some(({ lost }) => lost.length > 0),
      `Add the lost jobs again, with new dedupe names or ids, and drop the dead ones as ${command} doctor says. They hold back later jobs of their keys.`,
    ),
    ...onlyIf(
      rebuilt?.concernsWorkflows,
      'Workflows may lack signals and results. Send the signals again, and retry each parent that dies of a missing result.',
    ),
    ...onlyIf(schedules.length, `Set these schedules again: ${schedules.map(quote).join(', ')}.`),
    ...onlyIf(
      lacks(ROUTES_LOG),
      'AMQP queues, exchanges and bindings may lack changes. Let the programs declare them again; a queue keeps its messages. Policies, tags and topic permissions may lack changes too.',
    ),
    ...onlyIf(
      users.length,
      `These AMQP users cannot log in until you run rabbitmqctl change_password NAME PASSWORD: ${users.map(quote).join(', ')}. You may have deleted some of them.`,
    ),
    ...onlyIf(
      permissions.length,
      'These permissions allow nothing until you set them again with rabbitmqctl set_permissions: ' +
        `${permissions.map(({ user, vhost }) => `${quote(user)} in ${quote(vhost)}`).join(', ')}.`,
    ),
    ...onlyIf(
      lacks(CUTS_LOG),
      `Retention policies may lack changes. Check ${command} storage, and repeat each erasure whose receipt was not complete.`,
    ),
    ...onlyIf(
      lockedUsers.length,
      `These accounts are locked until you run ${command} password NAME --operator: ${lockedUsers.map(quote).join(', ')}.`,
    ),
    ...onlyIf(
      keys.unreadable.length,
      `A key whose file is unreadable admits nobody. Make it again with ${command} keys add NAME.`,
    ),
    ...onlyIf(
      keys.retires,
      `The cluster gets a new key, so all tokens end, and these keys admit nobody: ${keys.names.join(', ') || '(there are none)'}. ` +
        'To keep them instead, give the old secret in CLUSTER_SECRET; backup.json has it.',
    ),
    ...onlyIf(
      rebuilt,
      'The cluster gets a new identity, so make the next backup in a new place, and keep the old one.',
    ),
  ]
}
