/** An application outside the checkout, with the packed client and the tools that .ci/hosts/install has fetched. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { promisify } from 'node:util'
import { endProcess, startProcess } from '../../support/child.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'

export const TOOLS = join(CHECKOUT, '.ci/hosts')
export const PAGE = readFileSync(join(CHECKOUT, 'docs/guide/frameworks.md'), 'utf8')
/** Only a program that hangs reaches it. */
export const LIMIT_MS = 240_000

export const execute = promisify(execFile)

/** The reason to skip the tests that need a path, or false. In CI it throws instead. */
export function isMissing(path = join(TOOLS, 'installed')): string | false {
  if (existsSync(path)) return false
  const reason = `${path} is missing; run .ci/tools`
  if (process.env.CI) throw new Error(reason)
  return reason
}

export class Project {
  /** Nothing is installed here, so it has room for tools, and for files that must not find the project's packages. */
  readonly parent = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-hosts-')))
  readonly folder = join(this.parent, 'project')
  readonly env: NodeJS.ProcessEnv = {
    PATH: process.env.PATH,
    HOME: this.folder,
    TMPDIR: this.parent,
    NEXT_TELEMETRY_DISABLED: '1',
    DO_NOT_TRACK: '1',
  }

  /** Packs the client, and installs it. @param peers further packages, which get the cluster's versions */
  async install(...peers: string[]): Promise<void> {
    this.write('package.json', '{"private":true}')
    const { version, dependencies } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8'))
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_')))
    const options = { cwd: this.folder, env }
    await execute(process.execPath, [join(CHECKOUT, 'scripts/pack-client.mjs')], options)
    const packages = [`./compasso-client-${version}.tgz`, ...peers.map((name) => `${name}@${dependencies[name]}`)]
    await execute('npm', ['install', '--prefer-offline', '--no-audit', '--no-package-lock', ...packages], options)
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true })
    writeFileSync(join(this.folder, path), text)
  }

  /** Writes the block of the page whose first line names this file. */
  writeExample(path: string): void {
    const block = new RegExp(`^(?://|#|--) ${path}\n.*?(?=\`\`\`)`, 'ms').exec(PAGE)
    assert.ok(block, `the page has no ${path}`)
    this.write(path, block[0])
  }

  /** Runs a program, which must end with code 0. @returns all that it prints */
  async run([command, ...words]: string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const options = { cwd: this.folder, env: { ...this.env, ...env }, timeout: LIMIT_MS }
    const { stdout, stderr } = await execute(command!, words, options).catch((error) =>
      assert.fail(error.message + error.stdout),
    )
    return stdout + stderr
  }

  /** Starts a program that runs until the test ends. */
  start(t: TestContext, command: string[], env: NodeJS.ProcessEnv = {}) {
    const child = startProcess(command, { ...this.env, ...env })
    let printed = ''
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (bytes) => (printed += bytes))
    const kill = (): Promise<void> => endProcess(child)
    t.after(kill)
    return { kill, printed: (): string => printed }
  }

  remove(): void {
    rmSync(this.parent, { recursive: true, force: true })
  }
}
