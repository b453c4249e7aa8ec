/** How a soak spends its budget. The time is virtual, and each step takes as long as its last word says. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROFILE_NAMES } from '../../../sim/weather/weather.ts'
import { type Command, testSteps, typed } from '../../soak/plan.ts'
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
    tests: ['a', 'b', 'c'].map((name) => ({ command: [name, '4'], minutes: 4 })),
    searches: [search('chaos', 1), search('sim', 2)],
    atOnce: 1,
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

test('the tests get half of the budget at most, and the searches share the rest', async () => {
  const { ran, printed, repeats } = await runSoak({})
  assert.deepEqual(ran, ['a 4', 'b 4', 'chaos 7 4', 'sim 7 8'])
  assert.ok(printed.includes('- no time for 1 of the 3 tests that CI leaves out'))
  assert.deepEqual(repeats, [])
})

test('a soak goes on after a failure, and names a command for each', async () => {
  const seeds = ["npm run sim -- --seed 8 --profile 'no ref, cuts'", "npm run sim -- --seed 9 --profile 'calm'"]
  const outputs: Record<string, string> = {
    a: 'it broke',
    sim: seeds.map((one) => `  to replay it: ${one}`).join('\n'),
  }
  const { ran, printed, repeats } = await runSoak({}, ([name]) => outputs[name!] ?? null)
  assert.equal(ran.length, 4)
  assert.ok(printed.includes('it broke'))
  assert.deepEqual(repeats, ['npm run a 4', ...seeds])
})

test('an interrupted soak begins nothing more, and keeps the failures so far', async () => {
  const stop = new AbortController()
  const { ran, repeats } = await runSoak({ signal: stop.signal }, ([name]) => {
    if (name === 'b') stop.abort()
    return 'it ended'
  })
  assert.deepEqual([ran, repeats], [['a 4', 'b 4'], ['npm run a 4']])
})

test('a step that had failed when it was interrupted counts as a failure', async () => {
  for (const output of ['verdict: NOT CLEAN; data, log and histories are in /somewhere', '  ✖ a test (12.5ms)']) {
    const stop = new AbortController()
    const { printed, repeats } = await runSoak({ signal: stop.signal }, () => {
      stop.abort()
      return output
    })
    assert.deepEqual([printed[1], repeats], [output, ['npm run a 4']])
  }
})

test('another seed gives the same tests in another order, with a step for each weather', () => {
  const [one, other] = [1, 2].map((seed) => testSteps(seed).map(({ command }) => typed(command))) as [
    string[],
    string[],
  ]
  assert.notDeepEqual(one, other)
  assert.deepEqual(one.toSorted(), other.toSorted())
  assert.equal(one.filter((command) => command.includes('sim/weather')).length, PROFILE_NAMES.length)
  assert.ok(one.includes(`npm run test:all -- sim/weather.test '--test-name-pattern="no ref"'`))
})

test('a soak begins with Kubernetes, or says that it is too short for that', async () => {
  for (const seed of [1, 2]) assert.match(typed(testSteps(seed)[0]!.command), /docker\/kubernetes/)
  const { printed } = await runSoak({ tests: testSteps(1).slice(0, 1) })
  assert.match(printed.at(-1)!, /kubernetes.test: this needs a soak of more than 24 min/)
})

test('a soak ends with the tests that were skipped, and their reasons', async () => {
  const output = '﹣ pods (0.5ms) # this needs root\n﹣ calm (0.1ms) # test name does not match pattern\nℹ pass 0\n'
  const run: Soak['run'] = async ([name]) => ({ passed: true, output: name === 'a' ? output : '' })
  const { printed } = await runSoak({ run })
  assert.equal(printed[1], '- npm run a 4 (1 skipped, took 0.0 min)')
  assert.equal(printed.at(-1), '\nThese tests were skipped:\n  npm run a 4: pods: this needs root')
})
