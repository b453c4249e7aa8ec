/** The real console and the real ref, without a broker: only their own requests can carry a clock between them. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ownClock } from '../../../src/platform/net/ask.ts'
import { ask } from '../../support/cluster/keys.ts'
import { freePorts, health, local, startRole, until, withCleanup } from './broker-harness.ts'

const AHEAD = 100_000

test("the console merges ref's Lamport clock into its own, and sends that with its next request", () =>
  withCleanup(async (atEnd) => {
    const [refPort, httpPort, healthPort, nobody] = (await freePorts(4)) as [number, number, number, number]
    const directory = mkdtempSync(join(tmpdir(), 'compasso-console-'))
    atEnd(() => rmSync(directory, { recursive: true, force: true }))
    const ref = startRole('ref', { REF_PORT: refPort, DATA_DIR: directory, LOG_LEVEL: 'debug' })
    atEnd(ref.stop)
    const urls = { REF_URL: local(refPort), BROKER_URL: local(nobody), PROXY_OUT_URL: local(nobody) }
    atEnd(startRole('console', { ...urls, DATA_DIR: directory, HTTP_PORT: httpPort, HEALTH_PORT: healthPort }).stop)

    ownClock.merge(AHEAD)
    await until(() => ask(local(refPort), 'status').then(Boolean, () => false), 'an answer from ref')
    /** The console asks ref which servers could have the past. */
    const makeItAsk = () => fetch(`http://127.0.0.1:${httpPort}/past`).then((response) => response.text(), String)
    let merged = 0
    await until(async () => {
      await makeItAsk()
      merged = Number((await health(healthPort))?.body.clock)
      return merged > ownClock.now
    }, "the console's clock to pass that of this test")

    await makeItAsk()
    const carried = () => [...ref.output().matchAll(/"carried":(\d+)/g)].map((match) => Number(match[1]))
    await until(() => carried().some((clock) => clock > merged), "a request with the console's clock")
    assert.ok(Number((await ask(local(refPort), 'status')).clock) > merged)
  }))
