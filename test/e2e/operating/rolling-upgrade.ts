/**
 * Replaces the processes of a running cluster of the last release one at a time under load, takes them back, and
 * replaces them again. The tests of an engine share one cluster, and each goes on from the one before.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { describeRules, NEWEST_LEVEL, type RulesStatus } from '../../../src/protocol/levels.ts'
import { compasso } from '../../support/clients/command.ts'
import {
  keepAndCut,
  recordsOf,
  reportOf,
  SERVERS,
  until,
  untilDoctorFinds,
  untilErased,
  useTool,
  variablesOf,
} from '../../support/clients/operator.ts'
import { connectPatiently, type PatientClient } from '../../support/clients/patient-client.ts'
import { type Shop, startShop } from '../../support/clients/shop.ts'
import { filesBelow, storedLines, tracesIn } from '../../support/clients/storage.ts'
import type { Cluster } from '../../support/cluster/cluster.ts'
import type { TestEngine, TestLog } from '../../support/cluster/engines.ts'
import { buildCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import type { Release } from '../../support/fixtures/releases.ts'
import { type Hostile, startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const RISEN = `level ${NEWEST_LEVEL} is in force`
/** They follow the servers, as in docs/operate/upgrades.md. */
const OTHERS = ['ref', 'broker', 'proxy']
const RULE_BYTES = 20_000

/** The commands in front of Node that choose a version. */
const NEW: string[] = []
const HOLDING = ['env', 'HOLD_RULES=1']
let old: string[]

const oldFolder = mkdtempSync(join(tmpdir(), 'compasso-test-'))
after(() => rmSync(oldFolder, { recursive: true, force: true }))

let hostile: Hostile
let cluster: Cluster
let client: PatientClient
let shop: Shop

const runsOld = (name: string): boolean =>
  readFileSync(`/proc/${cluster.pid(name)}/cmdline`, 'utf8').includes(oldFolder)
const stop = (name: string): Promise<void> => hostile.takeDown(name, async () => cluster.kill(name, 'SIGTERM'))

async function start(name: string, version: string[]): Promise<void> {
  hostile.prefix(name, version)
  hostile.bringUp(name)
  await hostile.whole()
  assert.equal(runsOld(name), version === old, name)
  await shop.more()
}

async function replace(names: readonly string[], version: string[]): Promise<void> {
  for (const name of names) {
    await stop(name)
    await start(name, version)
  }
}

/** Makes a compaction that every server has built itself. One that had built other bytes would log DIVERGED. */
async function cutTogether(): Promise<void> {
  const isBuiltByAll = async (): Promise<boolean> => {
    await keepAndCut(cluster, { channel: 'sensors', bytes: RULE_BYTES })
    const { base } = await reportOf(cluster)
    const builds = recordsOf(cluster, /^built a cut$/).filter(({ cut }) => cut === base!.cut)
    return SERVERS.every((server) => builds.some(({ process }) => process === server))
  }
  await until(cluster, isBuiltByAll, 'a cut that all servers have built')
  assert.deepEqual(recordsOf(cluster, /DIVERGED/), [])
}

/** Lets a new user write, and has this server erase that user. */
async function eraseThrough(server: string, user: string): Promise<void> {
  await client.call('login', { user })
  await client.call('publish', { user, channel: 'guests', message: `written by ${user}` })
  await until(cluster, () => tracesIn(cluster.dataDir, [user]).length > 0, 'the lines to be stored')
  const { erasure } = await useTool(cluster, 'erase', { kind: 'user', user, files_only: true }, server)
  await untilErased(cluster, erasure)
  assert.deepEqual(tracesIn(cluster.dataDir, [user]), [])
}

async function untilLogSays(text: string): Promise<void> {
  const last = (): string | undefined => {
    const record = recordsOf(cluster, /^level of rules$/).findLast(({ process }) => process === 'server-1')
    return record && describeRules(record.rules as RulesStatus)
  }
  await until(
    cluster,
    () => last() === text,
    () => `the log to say "${text}", not "${last()}"`,
  )
}

async function untilAllSay(text: string): Promise<void> {
  await untilLogSays(text)
  let out = ''
  const isInStatus = async (): Promise<boolean> => {
    out = (await compasso(['status'], variablesOf(cluster))).out
    return out.split('\n').includes(`rules: ${text}`)
  }
  const [{ check, state }] = await Promise.all([
    untilDoctorFinds(cluster, text),
    until(cluster, isInStatus, () => `status to say "${text}" in\n${out}`),
  ])
  assert.deepEqual([check, state], ['rules', text === RISEN ? 'ok' : 'warning'])
}

/** Waits until a server has given up for this reason. The launcher keeps starting it again. */
async function untilGivesUp(server: string, why: RegExp): Promise<void> {
  const hasGivenUp = (): boolean => {
    const records = cluster.records().filter(({ process, child }) => (child ?? process) === server)
    const at = records.findIndex((record) => why.test(JSON.stringify(record)))
    return at >= 0 && records.slice(at).some(({ msg }) => msg === 'ended unexpectedly')
  }
  await until(cluster, hasGivenUp, `${server} to give up with ${why}`)
}

export function testUpgrade(release: Release, engines: readonly TestEngine[]): void {
  let built: Promise<string[]> | undefined
  const build = (): Promise<string[]> => (built ??= buildCommit(release.commit, mkdtempSync(join(oldFolder, 'build-'))))
  for (const engine of engines) defineSuite(release, engine, build)
}

function defineSuite(release: Release, engine: TestEngine, build: () => Promise<string[]>): void {
  const level = release.level!
  const waits = `level ${level} is in force, and level ${level + 1} waits: `
  const skip = isMissing('proc') || lacksCommit(release.commit) || engine.isMissing()
  const tooNew = `needs level \\d+ of the rules, and this version knows levels up to ${level}`
  const refusesFolder = new RegExp(`server-3: the cluster ${tooNew}`)
  const refusesCluster = new RegExp(`(?<!server-3: the cluster )${tooNew}`)

  suite(`from ${release.name}, on the engine ${engine.name}`, { skip }, () => {
    let log: TestLog | undefined

    before(async () => {
      old = await build()
      log = await engine.startLog(1)
      const names = [...SERVERS, ...OTHERS]
      hostile = await startHostile({
        prefixes: Object.fromEntries(names.map((name) => [name, old])),
        env: { LOG_URL: log.url },
      })
      cluster = hostile.cluster
      assert.deepEqual(names.filter(runsOld), names)
      client = connectPatiently(cluster)
      await client.call('channel', { channel: 'guests' })
      shop = await startShop(cluster, client)
      await shop.more()
      await keepAndCut(cluster, { channel: 'orders', bytes: RULE_BYTES })
    })

    after(async () => {
      try {
        await client?.close(0)
        await hostile?.stop()
      } finally {
        await log?.stop()
      }
    })

    test('with HOLD_RULES=1, each process is replaced, and mixed versions compact and erase alike', async () => {
      await replace(['server-1'], HOLDING)
      await untilAllSay(`${waits}servers 2, 3 have an older version; server 1 has HOLD_RULES=1`)
      await cutTogether()
      await eraseThrough('server-1', 'erased-by-the-new')
      await replace(['server-2'], HOLDING)
      await eraseThrough('server-3', 'erased-by-the-old')
      await replace(['server-3', ...OTHERS], HOLDING)
      await cutTogether()
      await untilLogSays(`${waits}servers 1, 2, 3 have HOLD_RULES=1`)
    })

    test('each process is taken back, and the old version goes on from what the new one has stored', async () => {
      await replace(['server-1'], old)
      await cutTogether()
      await replace(['server-2', 'server-3', ...OTHERS], old)
    })

    test('without HOLD_RULES, the level rises once the last server is replaced', async () => {
      await replace(['server-1', 'server-2'], NEW)
      await untilLogSays(`${waits}server 3 has an older version`)
      await replace(['server-3'], NEW)
      await untilAllSay(RISEN)
      await replace(OTHERS, NEW)
    })

    test('a compaction and an erasure work at the new level', async () => {
      const floor = async (): Promise<number> =>
        (await reportOf(cluster)).channels.find(({ channel }) => channel === 'sensors')!.floor
      const { position } = await reportOf(cluster)
      for (let count = 0; count < 3; count++)
        await client.call('publish', { user: 'shop', channel: 'sensors', message: '.'.repeat(RULE_BYTES / 2) })
      await cutTogether()
      await until(cluster, async () => (await floor()) > position, 'the rule to remove new lines')
      await eraseThrough('server-2', 'erased-afterwards')
    })

    test('the old version refuses its folder, does not join with an empty one, and the new one recovers', async () => {
      const folder = join(cluster.dataDir, 'server-3')
      const startsOfOthers = (): number[] => ['server-1', 'server-2', ...OTHERS].map(cluster.starts)
      const starts = startsOfOthers()
      await stop('server-3')
      const contents = new Map(filesBelow(folder))
      hostile.prefix('server-3', old)
      hostile.bringUp('server-3')
      await untilGivesUp('server-3', refusesFolder)
      assert.deepEqual(new Map(filesBelow(folder)), contents)

      renameSync(folder, join(hostile.directory, 'lost'))
      await untilGivesUp('server-3', refusesCluster)
      assert.deepEqual(tracesIn(folder, [`"level":${level + 1}`]), [])
      await shop.more()

      await start('server-3', NEW)
      assert.deepEqual(startsOfOthers(), starts)
    })

    test('no call has failed, nothing is lost or doubled, and the files are identical', async (t) => {
      const { entries, jobs } = await shop.finish()
      assert.deepEqual(
        storedLines(cluster, 'server-3', '_rules').map(({ level }) => level),
        [NEWEST_LEVEL],
      )
      const { code, out, errors } = await compasso(['verify'], variablesOf(cluster))
      assert.equal(code, 0, out + errors)
      assert.match(out, /identical/)
      t.diagnostic(`${entries} entries, ${jobs} jobs, ${(await reportOf(cluster)).agreed} cuts`)
    })
  })
}
