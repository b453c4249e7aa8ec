/** Many senders of the largest payload at once, against containers that may have 512 MiB each and no swap. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sendLargestAtOnce } from '../support/clients/large-senders.ts'
import { createProject } from './project.ts'

const { env, docker, compose } = await createProject('large', { BOTS: '0' })

test('50 messages of 16 MiB at once are stored or may be retried', async (t) => {
  await compose('up', '--build', '--wait', 'ref', 'broker', 'proxy', 'server')
  const ids = (await compose('ps', '--quiet')).trim().split('\n')
  await docker('update', '--memory-swap', '512m', ...ids)
  await sendLargestAtOnce(t, `tcp://127.0.0.1:${env.BROKER_HOST_PORT}`)
  const states = await docker(
    'inspect',
    '--format',
    '{{.HostConfig.Memory}} {{.State.Status}} {{.RestartCount}}',
    ...ids,
  )
  assert.equal(states, `${512 << 20} running 0\n`.repeat(6))
})
