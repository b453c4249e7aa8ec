/** The tests' own RabbitMQ leaves nothing behind. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'

/** Empty for a process that has ended, even if nobody has reaped it yet. */
function commandOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8')
  } catch {
    return ''
  }
}

test('a stop also ends the programs that a node has started', { skip: rabbitIsMissing() }, async (t) => {
  const rabbit = await startRabbit()
  t.after(() => rabbit.stop())
  const evaluate = async (code: string) => (await rabbit.nodes[0]!.control('eval', code)).trim()
  const home: string = JSON.parse(await evaluate('os:getenv("HOME").'))
  const pid = await evaluate('list_to_integer(string:trim(os:cmd("sleep 60 </dev/null >/dev/null 2>&1 & echo $!"))).')
  assert.match(commandOf(pid), /^sleep/)

  await rabbit.stop()
  assert.equal(commandOf(pid), '')
  assert.equal(existsSync(home), false)
})
