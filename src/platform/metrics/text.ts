/** Writes the text format of Prometheus piece by piece, so that an answer that nobody reads takes little memory. */

/** The suffix follows the name of the family, as `_sum` does in a histogram. */
export type Sample = [labels: Record<string, string>, value: number, suffix?: string]

export type Family = {
  name: string
  type: 'gauge' | 'counter' | 'histogram' | 'untyped'
  help: string
  samples: Iterable<Sample>
}

export const CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8'
const LINES_AT_ONCE = 200

const escaped = (text: string): string => text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')

function lineOf(name: string, [labels, value, suffix = '']: Sample): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`)
  return `${name}${suffix}${pairs.length === 0 ? '' : `{${pairs.join()}}`} ${value}\n`
}

/**
 * A family without samples is left out.
 * @param pause lets the process do other work, after this many lines
 */
export async function* toText(families: Iterable<Family>, pause: (lines: number) => unknown): AsyncIterable<string> {
  let lines: string[] = []
  for (const { name, type, help, samples } of families) {
    let head = `# TYPE ${name} ${type}\n# HELP ${name} ${help}\n`
    for (const sample of samples) {
      lines.push(head + lineOf(name, sample))
      head = ''
      if (lines.length < LINES_AT_ONCE) continue
      yield lines.join('')
      lines = []
      await pause(LINES_AT_ONCE)
    }
  }
  yield lines.join('')
}
