/** How a soak spends its budget. The time is virtual, and each step takes as long as its last word says. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../soak/plan.ts'
import { type Soak, soak } from '../../soak/soak.ts'

const search = (name: string, share: number) => ({
  share,
  command: (minutes: number, seed: number): Command => [name, `${seed}`, `${minutes}`],
})

async function runSoak(more: Partial<Soak>, outputOf: (command: Command) => string | null = () => null) {
  let now = 0
  const ran: string[] = []
  const printed: string[] = []
  const repeats = await soak({
    minutes: 20,
    seed: 7,
    searches: [search('a', 1), search('b', 1), search('sim', 3)],
    signal: new AbortController().signal,
    async run(command) {
      ran.push(command.join(' '))
      now += Number(command.at(-1))
      const output = outputOf(command)
      return { passed: output === null, output: output ?? '' }
    },
    now: () => now,
    print: (text) => printed.push(text),
    ...more,
  })
  return { ran, printed, repeats }
}

test('the searches share the budget', async () => {
  const { ran, repeats } = await runSoak({})
  assert.deepEqual(ran, ['a 7 4', 'b 7 4', 'sim 7 12'])
  assert.deepEqual(repeats, [])
})

test('a soak goes on after a failure, and names a command for each', async () => {
  const seeds = ["npm run sim -- --seed 8 --profile 'no ref, cuts'", "npm run sim -- --seed 9 --profile 'calm'"]
  const outputs: Record<string, string> = {
    a: 'it broke',
    sim: seeds.map((one) => `  to replay it: ${one}`).join('\n'),
  }
  const { ran, printed, repeats } = await runSoak({}, ([name]) => outputs[name!] ?? null)
  assert.equal(ran.length, 3)
  assert.ok(printed.includes('it broke'))
  assert.deepEqual(repeats, ['npm run a 7 4', ...seeds])
})

test('an interrupted soak begins nothing more, and keeps the failures so far', async () => {
  const stop = new AbortController()
  const { ran, repeats } = await runSoak({ signal: stop.signal }, ([name]) => {
    if (name === 'b') stop.abort()
    return 'it ended'
  })
  assert.deepEqual([ran, repeats], [['a 7 4', 'b 7 4'], ['npm run a 7 4']])
})

test('a search that had failed when it was interrupted counts as a failure', async () => {
  const output = 'verdict: NOT CLEAN; data, log and histories are in /somewhere'
  const stop = new AbortController()
  const { printed, repeats } = await runSoak({ signal: stop.signal }, () => {
    stop.abort()
    return output
  })
  assert.deepEqual([printed[1], repeats], [output, ['npm run a 7 4']])
})
