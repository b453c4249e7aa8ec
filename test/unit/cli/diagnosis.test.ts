/** The table of troubles gives whole texts in both languages, and commands that can be pasted. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Status } from '../../../src/cli/cluster/status.ts'
import { adviseOnQueues, describeTrouble, diagnose } from '../../../src/cli/commands/queues/troubles.ts'
import { diagnoseDisk } from '../../../src/cli/commands/status/disks.ts'
import { adviseOnServers } from '../../../src/cli/commands/status/troubles.ts'
import { foundOf, remedyOf } from '../../../src/cli/terminal/diagnosis.ts'
import { diagnoseSchedule, fillIn } from '../../../src/protocol/display/diagnosis.ts'
import { OF_CLUSTER, OF_PROCESSES, OF_QUEUES, OF_SCHEDULES, type Row } from '../../../src/protocol/display/troubles.ts'
import type { JudgedQueue } from '../../../src/services/queues/troubles/list.ts'

const queueWith = (fields: object) => ({ queue: 'mail', troubles: [], dead: 0, ...fields }) as unknown as JudgedQueue

const commandsFor = (fields: object): string[] =>
  diagnose(queueWith(fields))
    .filter(({ hasRemedy }) => hasRemedy)
    .flatMap(({ row, values }) => fillIn(row.remedy, values!, { language: 'en', command: 'c' }))
    .filter((part) => part.startsWith('c queue'))

test('both languages have the same commands, and each of them is one of compasso', () => {
  for (const { remedy } of [OF_QUEUES, OF_SCHEDULES, OF_CLUSTER, OF_PROCESSES].flatMap<Row>(Object.values)) {
    const [english, portuguese] = remedy.map((text): string[] => text.match(/`.*?`/g) ?? [])
    assert.deepEqual(portuguese, english)
    for (const command of english!) assert.match(command, /^`compasso [a-z ]+(\{\w+\}[^{]*)?`$/)
  }
})

test('every text about a queue has its values', () => {
  const troubles = Object.keys(OF_QUEUES).map((kind) => ({ kind, job: 7 }))
  for (const { row, values } of diagnose(queueWith({ troubles })))
    for (const language of ['en', 'pt'] as const)
      for (const words of [row.name, row.found ?? row.name, row.remedy])
        assert.doesNotMatch(fillIn(words, values!, { language, command: 'c' }).join(''), /undefined|[{}`]/)
})

test('a command takes any name, and a workflow by its number', () => {
  assert.deepEqual(commandsFor({ queue: '-`{n}` $&', troubles: [{ kind: 'diverged' }] }), [
    "c queue jobs --state diverged -- '-`{n}` $&'",
    "c queue retry --diverged -- '-`{n}` $&'",
    "c queue drop -- '-`{n}` $&' ID",
  ])
  assert.deepEqual(commandsFor({ held_by: 7, workflow: true }), ['c queue retry mail --number 7'])
})

test('damaged jobs are not to be retried', () => {
  const commands = commandsFor({ troubles: [{ kind: 'damaged_jobs' }, { kind: 'dead_jobs' }] })
  assert.match(commands.join('\n'), /^c queue drop mail --group \w+ --yes$/)
})

test('an age that a restart may have shortened is given as a lower bound', () => {
  const troubles = ['growing_backlog', 'dead_jobs', 'of_a_later_version'].map((kind) => ({ kind, since: 0 }))
  assert.deepEqual(
    diagnose(queueWith({ troubles })).map((one) => describeTrouble(one).replace(/ \d+ h$/, '')),
    ['growing backlog for at least', 'dead jobs for', 'of_a_later_version for'],
  )
})

test('so is an age that a server marks', () => {
  const [trouble] = diagnose(queueWith({ troubles: [{ kind: 'no_worker', since: 0, at_least: true }] }))
  assert.match(describeTrouble(trouble!), /^no worker for at least \d+ h$/)
})

test('no worker is advised for the copies of a lost key, nor without a warning for a stopped retry queue', () => {
  const troubles = [{ kind: 'no_worker' }, { kind: 'growing_backlog' }]
  const remediesFor = (fields: object) => adviseOnQueues([queueWith({ troubles, ...fields })])[0]!.remedies.join('\n')
  assert.match(remediesFor({ queue: 'amqp.amq.rabbitmq.lost_mail' }), /^its messages wait for a lost key: .*lost$/)
  assert.match(remediesFor({ expiry_stopped: true }), /^start a worker, unless it is a retry queue.* amqp policies$/)
  assert.match(remediesFor({}), /^start a worker\nadd workers/)
})

test('a stopped schedule is first offered a way to go on, which is no resume if its key is lost', () => {
  const remedyFor = (description: string): string =>
    remedyOf(diagnoseSchedule({ schedule: 's', channel: 'c' }, { reason: 'no_right', description }, ''))
  assert.match(remedyFor('its key has been removed'), /^\S*compasso\S* schedule resume s /)
  assert.match(remedyFor("its key is not in a server's list of keys; see compasso keys lost"), /^adopt .* keys lost$/)
})

test('a disk is never said to be full in 0 minutes', () => {
  assert.match(foundOf(diagnoseDisk(1, { diskFullInMs: 20_000 })!), /in about 1 minute$/)
})

test('status names a full disk of a server that serves', () => {
  const rows = [{ rank: 2, alive: true, status: { state: 'installed', diskFull: true, diskExhausted: false } }]
  const [advice] = adviseOnServers({ ref: { view: { quorum: 1 }, total: 1, servers: rows }, rows } as unknown as Status)
  assert.equal(advice!.found, 'the disk of server 2 is full, so producers wait')
  assert.match(advice!.remedies[0]!, /^let workers finish any backlog; .*compasso\S* keep$/)
})
