/** A real terminal for programs under test: a tmux window that the test types into and reads. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { waitFor } from '../wait.ts'

export type Terminal = {
  /** Types a text and Enter. */
  type(text: string): void
  /** Presses a key by its name in tmux: C-c, Escape, Enter. */
  press(key: string): void
  /** The text on the screen. */
  screen(): string
  /** The same, after the lines that have scrolled off. */
  scrolled(): string
  /** Resolves when this text is on the screen. */
  shows(text: string | RegExp): Promise<void>
  /** Types a text without Enter. */
  write(text: string): void
  /** Resolves when the last line on the screen matches. Unlike `shows`, it is not satisfied by an earlier prompt. */
  asks(prompt: RegExp): Promise<void>
  /** Waits for a prompt, types a line, and waits until the screen has changed. */
  answer(prompt: RegExp, text: string): Promise<void>
  /** Waits for the shell, and gives it a command on an empty screen. */
  run(command: string): Promise<void>
}

/** The smallest terminal that everything must fit. */
export const SMALL = { columns: 80, rows: 24 }

/** Why there is no terminal, or false; for the option `skip` of a test. @throws in CI, where no tool may be missing */
export function hasNoTmux(): string | false {
  try {
    execFileSync('tmux', ['-V'], { stdio: 'ignore' })
    return false
  } catch {
    const reason = 'tmux is not installed'
    if (process.env.CI) throw new Error(reason)
    return reason
  }
}

/** Opens a terminal with a plain shell. @param env variables for the shell, in addition to those of the tests */
export function openTerminal(
  t: TestContext,
  env: Readonly<Record<string, string>>,
  { columns, rows } = { columns: 140, rows: 60 },
): Terminal {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-tmux-'))
  const tmux = (...args: string[]): string =>
    execFileSync('tmux', ['-S', join(folder, 's'), ...args], { encoding: 'utf8' })
  const { CI: _, TMUX: __, ...inherited } = process.env
  const variables = Object.entries(env).flatMap(([name, value]) => ['-e', `${name}=${value}`])
  // A tmux server of its own, which has the environment of this process and ends with the test.
  execFileSync(
    'tmux',
    [
      '-S',
      join(folder, 's'),
      '-f',
      '/dev/null',
      'new-session',
      '-d',
      '-x',
      String(columns),
      '-y',
      String(rows),
      ...variables,
      "env PS1='$ ' HISTFILE= bash --norc --noprofile",
    ],
    { env: { ...inherited, LC_ALL: 'C.UTF-8' } },
  )
  t.after(() => {
    tmux('kill-server')
    rmSync(folder, { recursive: true, force: true })
  })
  const screen = (): string => tmux('capture-pane', '-p').trimEnd()
  const shows = async (text: string | RegExp): Promise<void> => {
    const has = (): boolean => (typeof text === 'string' ? screen().includes(text) : text.test(screen()))
    await waitFor(has, () => `${text} on the screen\n${screen()}`)
  }
  const press = (key: string): void => void tmux('send-keys', key)
  const write = (text: string): void => void tmux('send-keys', '-l', '--', text)
  const type = (text: string): void => write(`${text}\r`)
  const asks = async (prompt: RegExp): Promise<void> => {
    await waitFor(
      () => prompt.test(screen().split('\n').at(-1)!),
      () => `${prompt} in the last line\n${screen()}`,
    )
  }
  return {
    type,
    write,
    press,
    screen,
    scrolled: () => tmux('capture-pane', '-p', '-S', '-'),
    shows,
    asks,
    async answer(prompt, text) {
      await asks(prompt)
      const before = screen()
      type(text)
      await waitFor(
        () => screen() !== before,
        () => `the echo of ${text}\n${before}`,
      )
    },
    async run(command) {
      await asks(/\$$/)
      press('C-l')
      await shows(/^\$$/)
      type(command)
    },
  }
}
