/** A real browser for the tests of the console. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { type Cluster, waitFor } from '../cluster/cluster.ts'

const LIMIT_MS = 60_000
const DESKTOP = { width: 1360, height: 900 }
const PHONE = { width: 390, height: 844 }

const BROWSERS = ['chromium', 'chromium-browser', 'google-chrome']
/** Tests prefer the headless shell, which spends no time on toolbars. Benchmarks measure a whole browser. */
const executablePath = (process.env.NODE_TEST_CONTEXT ? ['chromium-headless-shell', ...BROWSERS] : BROWSERS)
  .flatMap((name) => (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, name)))
  .find((path) => existsSync(path))

/** Why there is no browser, or false; for the option `skip` of a test. @throws in CI, where no tool may be missing */
export function hasNoBrowser(): string | false {
  if (executablePath !== undefined) return false
  const reason = 'chromium is not installed'
  if (process.env.CI) throw new Error(reason)
  return reason
}

/** The only name that the browser resolves, so it cannot reach anything beyond this machine. */
export const NAME_OF_LOOPBACK = 'loopback.example'
const NAMES = `MAP ${NAME_OF_LOOPBACK} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`

export const startBrowser = (): Promise<Browser> =>
  chromium.launch({
    executablePath: executablePath!,
    args: ['--disable-gpu', '--disable-quic', `--host-resolver-rules=${NAMES}`],
  })

export const consoleUrl = (cluster: Pick<Cluster, 'config'>): string => `http://127.0.0.1:${cluster.config.httpPort}`

/**
 * Opens the console until the end of a test. The test fails if the page throws, breaks its Content-Security-Policy, or
 * requests anything from another origin.
 * @param view the part of the address after `#`
 */
export async function openConsole(
  t: TestContext,
  browser: Browser,
  cluster: Pick<Cluster, 'config'>,
  view: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const context = await browser.newContext({ viewport: DESKTOP, locale: 'en', reducedMotion: 'reduce', ...options })
  context.setDefaultTimeout(LIMIT_MS)
  const page = await context.newPage()
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(error.stack ?? error.message))
  page.on('console', (message) => /Content.Security.Policy/.test(message.text()) && problems.push(message.text()))
  page.on('request', (request) => new URL(request.url()).origin === consoleUrl(cluster) || problems.push(request.url()))
  t.after(async () => {
    await context.close()
    assert.deepEqual(problems, [])
  })
  await page.goto(`${consoleUrl(cluster)}/#${view}`)
  return page
}

/** Waits until an element has a text. */
export async function shows(page: Page, selector: string, text: string | RegExp): Promise<void> {
  try {
    await page.locator(selector, { hasText: text }).first().waitFor()
  } catch {
    assert.fail(`${selector} does not show ${text}; the page says\n${await page.locator('body').innerText()}`)
  }
}

type Violation = { id: string; nodes: { html: string; failureSummary: string }[] }

/** Checks the screen as it is: axe-core finds nothing in either theme, and a phone need not scroll sideways. */
export async function assertAccessible(page: Page): Promise<void> {
  await page.evaluate(readFileSync(new URL(import.meta.resolve('axe-core/axe.min.js')), 'utf8'))
  // axe-core works in several turns of the event loop, and would report elements that are replaced meanwhile.
  await page.evaluate(`import('preact').then(({ options }) => {
    let render = () => {}
    options.debounceRendering = (next) => { render = next }
    window.resumeRendering = () => { options.debounceRendering = undefined; render() }
  })`)
  for (const theme of ['dark', 'light']) {
    await page.evaluate(`document.documentElement.dataset.theme = '${theme}'`)
    const violations = await page.evaluate<Violation[]>(
      `axe.run({ preload: false, resultTypes: ['violations'] }).then((result) => result.violations)`,
    )
    const found = violations.flatMap(({ id, nodes }) =>
      nodes.map((node) => `${id}: ${node.html}: ${node.failureSummary}`),
    )
    assert.deepEqual(found, [], `${theme} theme:\n${found.join('\n')}`)
  }
  await page.evaluate('resumeRendering()')
  await page.setViewportSize(PHONE)
  const widthOfPage = () => page.evaluate<number>('document.documentElement.scrollWidth')
  await waitFor(async () => (await widthOfPage()) <= PHONE.width, 'the page to fit a phone')
  await page.setViewportSize(DESKTOP)
}
