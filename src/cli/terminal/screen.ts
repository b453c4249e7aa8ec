/**
 * A full-screen display for output that is refreshed. When the process ends, the terminal shows its earlier content again,
 * followed by the last output.
 */

const ENTER = '\u001b[?1049h\u001b[?25l\u001b[?7l'
const LEAVE = '\u001b[?7h\u001b[?25h\u001b[?1049l'
const HOME = '\u001b[H'
const CLEAR_LINE = '\u001b[K'
const CLEAR_BELOW = '\u001b[J'

/** @returns a function that replaces what the screen shows */
export function openScreen(out: NodeJS.WriteStream): (lines: readonly string[]) => void {
  let last: readonly string[] = []
  out.write(ENTER)
  // Writes to a terminal are synchronous, so they work even while the process exits.
  process.on('exit', () => out.write(`${LEAVE}${last.map((line) => `${line}\n`).join('')}`))
  return (lines) => {
    last = lines
    const fitting = lines.slice(0, Math.max(1, out.rows - 1))
    out.write(`${HOME}${fitting.map((line) => `${line}${CLEAR_LINE}\n`).join('')}${CLEAR_BELOW}`)
  }
}
