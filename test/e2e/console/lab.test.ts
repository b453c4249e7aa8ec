/** The Lab in a real browser: faults, every lesson played rightly and wrongly, and the challenge. */
import assert from 'node:assert/strict'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { connect } from '../../../src/client/client.ts'
import { readServers } from '../../../src/console/course/servers.ts'
import { rosterFromRef } from '../../../src/console/watch/roster.ts'
import { askWith } from '../../../src/console/watch/servers.ts'
import type { ChallengeState } from '../../../src/protocol/console/lab.ts'
import { assertAccessible, hasNoBrowser, openConsole, shows, startBrowser } from '../../support/clients/browser.ts'
import { useLab } from '../../support/clients/lab.ts'
import { areEqual, type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'

askWith(TEST_KEY.credentials)

const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name }).press('Enter')

describe('the Lab', { skip: hasNoBrowser() }, () => {
  let cluster: Cluster
  let browser: Browser
  before(async () => {
    cluster = await startCluster()
    browser = await startBrowser()
    await cluster.ready
  })
  after(async () => {
    await browser?.close()
    await cluster.stop()
  })

  test('a server is killed from its row, and several are broken and healed at once', async (t) => {
    const page = await openConsole(t, browser, cluster, 'now')
    const stateOf = (rank: number, look: string) => page.locator(`[data-rank="${rank}"] .strip-state.${look}`)
    await press(page, 'Break server 2')
    await assertAccessible(page)
    await press(page, /^Kill/)
    await page.locator('.countdown').getByText('Server 2: killed').waitFor()
    await stateOf(2, 'bad').waitFor()

    await page.getByRole('link', { name: 'Lab', exact: true }).click()
    await page.getByRole('checkbox', { name: 'server 1' }).check()
    await page.getByRole('radio', { name: '60 s' }).check()
    await press(page, /^Pause/)
    for (const rank of [1, 3]) await stateOf(rank, 'bad').waitFor()
    await assertAccessible(page)
    await page.setViewportSize({ width: 390, height: 600 })
    await page.evaluate('scrollTo(0, 0)')
    assert.ok((await page.locator('.countdown').boundingBox())!.y < 550, 'the countdown is below the window')

    await press(page, 'Heal everything')
    await page.locator('.countdown').waitFor({ state: 'detached' })
    for (const rank of [1, 2, 3]) await stateOf(rank, 'good').waitFor()
    assert.equal(cluster.starts('server-2'), 2)
  })

  const rowOfClock = (rank: number): string => `.offsets tbody tr:nth-child(${rank})`

  /** How far the corrected clocks are from the agreed time, ms; NaN for a server that does not answer. */
  async function correctedClocks(page: Page): Promise<number[]> {
    const cells = await page.locator('.offsets td:nth-child(4)').allInnerTexts()
    assert.ok(!cells.includes('−0.0'), 'a zero has a minus sign')
    return cells.map((text) => Number(text.replace('−', '-').replace(',', '')))
  }

  test('a server that is cut off is called so, and its wrong clock is corrected only once it is back', async (t) => {
    t.after(() => useLab(cluster, '/heal'))
    const readRoster = () => rosterFromRef(cluster.config.refUrl)
    await waitFor(async () => {
      const servers = await readServers(await readRoster(), [1, 2, 3])
      return servers?.every(({ time }) => time?.errorMs != null)
    }, 'a round to measure all clocks')
    await useLab(cluster, '/faults', { kind: 'cut', servers: [2], seconds: 60 })
    // The page opens after ref has forgotten the server, so the console cannot rely on what it has seen earlier.
    await waitFor(async () => (await readRoster())?.servers[1]?.peer === null, 'ref to forget server 2')
    const page = await openConsole(t, browser, cluster, 'clocks')
    await shows(page, '.verdict', 'Server 2 is cut off')
    await shows(page, rowOfClock(2), 'cut off')

    await useLab(cluster, '/faults', { kind: 'clock', servers: [2], seconds: 60 })
    const isWrong = async (): Promise<boolean> => Math.abs((await correctedClocks(page))[1]! - 5000) < 100
    await waitFor(isWrong, 'the clock of server 2 to be 5 s ahead')
    await sleep(2500)
    assert.ok(await isWrong(), 'the clock is corrected without a coordinator')

    // A fault replaces the earlier one of its kind. So the wrong clock lasts for another minute, and the cut ends.
    await useLab(cluster, '/faults', { kind: 'clock', servers: [2], seconds: 60 })
    await useLab(cluster, '/faults', { kind: 'cut', servers: [2], seconds: 1 })
    await shows(page, rowOfClock(2), 'being corrected')
    const agree = async (): Promise<boolean> => (await correctedClocks(page)).every((ms) => Math.abs(ms) < 100)
    await waitFor(agree, 'the corrected clocks to agree')
    // The agreed time has moved to the average, so the machine's clock is less than 5 s from it.
    await shows(page, `${rowOfClock(2)} td:nth-child(2)`, /\+[23],\d{3}\./)
    assert.doesNotMatch(cluster.log(), /the system's clock was set/)
  })

  /** Applies the rule of lesson 1 to what the page shows. */
  async function lowerStamp(page: Page): Promise<string> {
    const slips = (await page.locator('.stamped').allTextContents()).map((text) => {
      const [, user, server, stamp] = /(\w+), through server (\d).*stamp (\d+)/.exec(text.replace(/,(?=\d)/g, ''))!
      return { user: user!.toLowerCase(), server: Number(server), stamp: Number(stamp) }
    })
    return slips.sort((a, b) => a.stamp - b.stamp || a.server - b.server)[0]!.user
  }

  /** The launcher's log gives the hidden fault away. */
  async function hiddenFault(_: Page, since: number): Promise<string> {
    const find = () =>
      cluster
        .records()
        .slice(since)
        .find(({ msg }) => msg === 'fault begins')
    const { fault, server } = await waitFor(find, 'the hidden fault in the log')
    return `${fault} ${server}`
  }

  const ANSWERS = [
    lowerStamp,
    'ana',
    'safe',
    'refused',
    'once',
    'one',
    'position',
    'majority',
    'stay',
    hiddenFault,
    'fenced',
  ]
  /** Together these lessons show every kind of element. */
  const LOOKED_AT = [2, 10]

  test('each lesson is passed only with the right prediction', async (t) => {
    const page = await openConsole(t, browser, cluster, 'lab/1')
    for (const [index, answer] of ANSWERS.entries()) {
      const lesson = index + 1
      await page.getByText(`Lesson ${lesson} of`).waitFor()
      for (const isRight of [false, true]) {
        const since = cluster.records().length
        await (isRight ? press(page, 'Try again') : page.locator('.lesson button').click())
        await page.getByRole('button', { name: 'Find out' }).waitFor()
        assert.equal(await page.locator('.file-copy, .grade').count(), 0, 'the result is shown before the prediction')
        assert.equal(await page.locator('.verdict').isHidden(), answer === hiddenFault)
        const right = typeof answer === 'string' ? answer : await answer(page, since)
        const { choices } = (await useLab(cluster)).lesson!
        const choice = isRight ? right : choices.find((one) => one !== right)!
        for (const part of choice.split(' ')) await page.locator(`input[value="${part}"]`).press('Space')
        if (isRight && lesson === 1) await assertAccessible(page)
        await press(page, 'Find out')
        // This experiment takes seconds, so it ends after the reload, and must be ticked off all the same.
        if (isRight && answer === 'refused') {
          await page.locator('.choices:disabled').waitFor()
          await page.reload()
        }

        const grade = await page.locator('.grade h2').textContent()
        const state = await useLab(cluster)
        assert.equal(state.lesson!.outcome, right, JSON.stringify(state))
        assert.equal(grade, isRight ? 'You were right' : 'It went differently')
        assert.equal(await page.locator('nav .passed[aria-current="true"]').count(), Number(isRight))
        assert.deepEqual(state.faults, [])
      }
      if (lesson === 2) {
        await page.locator('.flight[role]:not(.backwards)').first().press('Enter')
        await page.getByText('That one runs forwards').waitFor()
        await page.locator('.flight[role].backwards').first().press('Enter')
        await page.getByText('Found it').waitFor()
      }
      if (lesson === 3) {
        await page.locator('.lesson-score .story').getByText('Bravo!').first().waitFor()
        await page.locator('.lesson-score').getByText('Safe after').waitFor()
      }
      if (answer === 'fenced') {
        const seen = await page.locator('.lesson-steps').innerText()
        assert.match(
          seen,
          /Ana says “done”, with lease \d+ → refused: the lease is lost\s+Bento says “done”, with lease \d+ → OK/,
        )
        assert.deepEqual(seen.match(/\w+: finish/g), Array(3).fill('Bento: finish'))
        const lines = () => linesOf(cluster.publicFiles(), 'server-1', 'queues.jsonl')
        await waitFor(() => lines().filter(({ op }) => op === 'delete').length === 2, 'both queues to be deleted')
      }
      if (LOOKED_AT.includes(lesson)) await assertAccessible(page)
      await page.getByRole('link', { name: 'Next:' }).press('Enter')
    }
  })

  const moreAcknowledged = async (): Promise<void> => {
    const count = async () => (await useLab(cluster)).challenge!.acknowledged
    const before = await count()
    await waitFor(async () => (await count()) > before + 20, 'more messages with an OK')
  }

  test('the promise holds against a kill, and no lesson ends the challenge unasked, in Portuguese', async (t) => {
    const page = await openConsole(t, browser, cluster, 'lab/challenge', { locale: 'pt-BR' })
    await press(page, 'Começar os três minutos')
    await press(page, /^Matar/)
    await page.locator('.countdown').waitFor()
    await moreAcknowledged()
    await assertAccessible(page)
    await page.getByRole('link', { name: 'Um nome, dois donos' }).click()
    await press(page, 'Começar')
    await shows(page, 'dialog', 'Há um desafio em andamento')
    await press(page, 'Cancelar')
    await page.getByRole('link', { name: 'Desafio', exact: true }).click()
    await press(page, 'Conferir os arquivos agora')
    assert.equal(await page.locator('.grade h2').textContent(), 'A promessa se mantém')
    await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')

    await page.getByRole('link', { name: 'Um nome, dois donos' }).click()
    await press(page, 'Começar')
    await page.locator('input[value="one"]').press('Space')
    await press(page, 'Descobrir')
    await shows(page, '.event', 'recusado: já existe')
    await shows(page, '.grade', 'Você acertou')
    assert.equal((await useLab(cluster)).challenge?.phase, 'judged')
  })

  test('a lesson reports that one of its user names has a password', async (t) => {
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(() => client.close())
    const account = { user: 'ana', password: 'hush-hush one' }
    await client.call('login', account)
    const page = await openConsole(t, browser, cluster, 'lab/5')
    await page.locator('.lesson button').click()
    await page.getByText('writes as ana, but that name has a password').waitFor()
    await client.call('login', { ...account, release: true })
  })

  // This test damages a file, so it comes last.
  test('a player who deletes a message from a file wins, and gets a report', async (t) => {
    const publications = () => cluster.publicFiles()['server-1']!['publications.jsonl'] ?? Buffer.alloc(0)
    const { length } = publications()
    const page = await openConsole(t, browser, cluster, 'lab/challenge')
    await press(page, 'Start the three minutes')
    await page.getByRole('button', { name: /^Kill/ }).waitFor()
    await moreAcknowledged()
    await waitFor(() => publications().includes('lab-', length), 'a message in the file')
    const at = publications().indexOf('lab-', length)
    // The servers undo the change as long as one of them has the line, in its file or in memory.
    await waitFor(async () => {
      for (const rank of [1, 2, 3]) {
        const file = await open(join(cluster.dataDir, `server-${rank}`, 'publications.jsonl'), 'r+')
        if ((await file.stat()).size > at) await file.write(String(rank), at)
        await file.close()
      }
      return cluster.records().filter(({ msg }) => String(msg).startsWith('no server has a good copy')).length === 3
    }, 'no server to have a good copy')
    await page.getByText('No server has a good copy of publications.jsonl').waitFor()
    await press(page, 'Check the files now')
    assert.equal(await page.locator('.grade h2').textContent(), 'You broke the promise')
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Save report')])
    const report = (await json(await download.createReadStream())) as { challenge: ChallengeState }
    // On a slow machine, the servers give up the damaged lines before the check, and their files are equal again.
    const { different, lost } = report.challenge.verdict!
    assert.ok(different.join().includes('publications.jsonl') || lost.length > 0, JSON.stringify(report.challenge))
  })
})
