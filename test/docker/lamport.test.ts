/**
 * Clocks in Docker, for real: containers that log every message, Lamport's rule checked over all of their logs, and
 * compasso clocks from inside, which finds everybody.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { before, test } from 'node:test'
import type { Clocks } from '../../src/cli/commands/course/clocks/read.ts'
import { LamportChecker, REQUIRED } from '../../src/cli/commands/course/lamport/check.ts'
import { readLog } from '../../src/cli/commands/course/lamport/lamport.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { compose } = await createProject('lamport', {
  LOG_LEVEL: 'debug',
  LOG_FORMAT: 'json',
  BOT_RATE: '10',
  CLOCK_SKEW_MS: '1:+3000,2:-2000,3:+500',
})
/** Of each kind of message. */
const LEAST = 100
/** Each look at the logs reads megabytes. */
const POLL_MS = 3000

before(() => compose('up', '--build', '--detach', '--wait'))

test('compasso clocks in a container finds every process; clocks seconds apart come together', async () => {
  const read = async (): Promise<Clocks> =>
    JSON.parse(await compose('exec', '-T', 'ref', 'compasso', 'clocks', '--json'))
  let clocks = await read()
  const roles = clocks.processes.map(({ role }) => role).sort()
  assert.deepEqual(roles, [
    ...['broker', 'client', 'client', 'console', 'proxy', 'ref', 'server', 'server', 'server', 'tool'],
  ])
  for (const { name: process, clock } of clocks.processes) assert.ok(clock !== null && clock > 0, process)
  await waitFor(
    async () => {
      clocks = await read()
      return clocks.apartMs !== null && clocks.apartMs < 5
    },
    () => `clocks within 5 ms: ${JSON.stringify(clocks)}`,
    2 * MINUTE_MS,
  )
  assert.ok(clocks.apartBeforeMs! > 4500, `own clocks ${clocks.apartBeforeMs} ms apart`)
})

test("Lamport's rule holds for every message between all containers", async (t) => {
  const logs = (): Promise<string> => compose('logs', '--no-color')
  const seen = (text: string, link: string): number => text.split(`"link":"${link}","message"`).length / 2
  await waitFor(
    async () => {
      const text = await logs()
      return REQUIRED.every((link) => seen(text, link) > 1.5 * LEAST)
    },
    'enough messages of every kind',
    5 * MINUTE_MS,
    POLL_MS,
  )
  await compose('stop')
  const checker = new LamportChecker(LEAST)
  await readLog(Readable.from([await logs()]), '', checker)
  const { processes, checked, links, violations } = checker.report()
  assert.deepEqual(violations.slice(0, 20), [])
  assert.equal(processes, 9)
  t.diagnostic(`${checked} messages between ${processes} processes`)
  for (const link of links) t.diagnostic(`${link.link}: ${link.checked} (outside ${link.outside}, lost ${link.lost})`)
})
