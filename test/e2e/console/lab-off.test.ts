/** With LAB=0 the page cannot break anything. It shows commands, and still plays runs of the simulator. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { Browser } from 'playwright-core'
import { applyMutant, MUTANTS } from '../../../sim/mutants/mutants.ts'
import { assertAccessible, hasNoBrowser, openConsole, startBrowser } from '../../support/clients/browser.ts'
import { labUrl, postLab } from '../../support/clients/lab.ts'
import { crossedLabels } from '../../support/clients/score.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'

const ROOT = join(import.meta.dirname, '../../../..')

const simulate = (root: string, ...words: string[]): string =>
  spawnSync(process.execPath, [join(root, 'dist/sim/main.js'), ...words], { encoding: 'utf8' }).stdout

/** Records a run of a core with a deliberate error. @returns what the simulator says is wrong */
function recordFailure(folder: string, file: string): string {
  for (const part of ['dist/src', 'dist/sim', 'package.json'])
    cpSync(join(ROOT, part), join(folder, part), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  const mutant = MUTANTS[0]!
  const path = join(folder, 'dist/src', mutant.file)
  writeFileSync(path, applyMutant(readFileSync(path, 'utf8'), mutant))
  const output = simulate(folder, '--profile', mutant.profile, '--first', '--jobs', '1')
  const [, seed, failure] = /^seed (\d+) .*?FAILED: (.*)$/m.exec(output)!
  simulate(folder, '--profile', mutant.profile, '--seed', seed!, '--trace', file)
  return failure!
}

describe('without the Lab', { skip: hasNoBrowser() }, () => {
  let cluster: Cluster
  let browser: Browser
  before(async () => {
    cluster = await startCluster({ servers: 1, env: { LAB: '0' } })
    browser = await startBrowser()
    await cluster.ready
  })
  after(async () => {
    await browser?.close()
    await cluster.stop()
  })

  test('the console has no Lab routes or buttons, and shows commands to type', async (t) => {
    assert.equal((await fetch(labUrl(cluster))).status, 404)
    assert.equal((await postLab(cluster, '/faults', { kind: 'kill', servers: [1] })).status, 404)
    const page = await openConsole(t, browser, cluster, 'lab')
    await page.getByText('docker kill compasso-server-2').waitFor()
    await assertAccessible(page)
    await page.getByRole('link', { name: 'Now', exact: true }).click()
    await page.locator('main > .strip .strip-row').waitFor()
    assert.equal(await page.getByRole('button', { name: 'Break' }).count(), 0)
    assert.equal(await page.getByText('Take the first lesson').count(), 0)
  })

  test('the page plays a simulated run and marks its broken promise', async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'compasso-run-'))
    t.after(() => rmSync(folder, { recursive: true }))
    const [good, bad] = [join(folder, 'good.json'), join(folder, 'bad.json')]
    simulate(ROOT, '--seed', '7', '--trace', good)
    const failure = recordFailure(folder, bad)
    const page = await openConsole(t, browser, cluster, 'now')
    const drop = (text: string) =>
      page.evaluate(`{
        const dataTransfer = new DataTransfer()
        dataTransfer.items.add(new File([${JSON.stringify(text)}], 'run.json'))
        document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }))
      }`)

    await drop('{"format":"compasso-simulation-1","seed":1,"profile":"","records":[null],"moments":[]}')
    await page.getByText('run.json is not a run of the simulator').waitFor()
    await page.getByRole('button', { name: 'Play a sample run' }).click()
    await page.getByText(/Seed \d+ \(crashes\): every promise was kept/).waitFor()
    assert.equal(await page.locator('.mark text').textContent(), 'server 3: loses power')
    await drop(readFileSync(good, 'utf8'))
    await page.getByText(/Seed 7 .* every promise was kept/).waitFor()
    assert.ok((await page.locator('.flight').count()) > 10)
    assert.deepEqual(await crossedLabels(page), [])
    await page.getByRole('button', { name: 'Step forward' }).click()
    await page.locator('.playhead').waitFor({ state: 'attached' })

    await page.locator('input[type="file"]').setInputFiles(bad)
    await page.locator('.grade').getByText(failure).waitFor()
    assert.equal(await page.locator('.mark text').textContent(), 'promise broken')
    assert.deepEqual(await crossedLabels(page), [])
    await assertAccessible(page)
  })
})
