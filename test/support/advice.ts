/** Finds in the source code all that `doctor`, a fatal error or a command without a cluster may advise. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../..')

/**
 * Any file that a process of the cluster or `doctor` loads may hold such a text, so only these are left out: libraries,
 * pages, the other commands, and the fixed texts of `--help`.
 */
const LEFT_OUT =
  /^src\/(client|console|cli\/(?!commands\/(doctor\/|status\/overview)|cluster\/(starting|down|probe|diagnose)))/

/** What is done by hand, or by another program than `compasso`. */
const ACTIONS: Readonly<Record<string, RegExp>> = {
  start: /\b(startCommand|nodeCommand|starterOf)\(|npm start/,
  'another folder': /\b(another|other|empty|new) (DATA_DIR|folder|directory|volume)\b|\bset DATA_DIR|empty node in/,
  'move away': /\bmove\b[^.;]{0,60}\b(away|aside)\b|START_EMPTY\}/i,
  delete: /(?<!(queue|schedule) )\bdelete \$\{|\bresetCommand\(/,
}
const PROGRAMS = /\b(?!docker and|kubectl pass)(sudo|docker compose|docker|kubectl|systemctl) [a-z]+\b/g
const COMMAND = /(?:\$\{(?:commandName\(\)|command|compasso)\}|(?<![\w/-])compasso) ([a-z][a-z-]*)(?: ([a-z-]+))?/g

export type Advice = { file: string; advice: string }

/** The lines of code that have text. A constant with the beginning of a command is put in where it is used. */
function messagesIn(source: string): string[] {
  let text = source.replace(/const HELP = `.*?\n`/s, '').replace(/['"`] \+\n\s*['"`]/g, '')
  for (const [, name, words] of source.matchAll(/const (\w+) = `\$\{commandName\(\)\} ([a-z]+)`/g))
    text = text.replaceAll(`\${${name}}`, `compasso ${words}`)
  return text.split('\n').filter((line) => /['"`]/.test(line) && !/^\s*(\/\/|\/?\*|import )/.test(line))
}

/** @param commands those of `compasso`, each with its subcommands and flags */
export function adviceIn(source: string, commands: ReadonlyMap<string, readonly string[]>): string[] {
  const found = messagesIn(source).flatMap((line) => [
    ...Object.keys(ACTIONS).filter((action) => ACTIONS[action]!.test(line)),
    ...(line.match(PROGRAMS) ?? []),
    ...[...line.matchAll(COMMAND)].flatMap(([, name, next = '']) => {
      const words = commands.get(name!)
      if (words === undefined) return []
      return words.includes(next) ? `compasso ${name} ${next}` : `compasso ${name}`
    }),
  ])
  return [...new Set(found)]
}

export async function commandsOfCompasso(): Promise<Map<string, string[]>> {
  const { createProgram } = await import('../../src/cli/program.ts')
  const program = await createProgram()
  return new Map(
    program.commands.map((one) => [
      one.name(),
      [...one.commands.map((inner) => inner.name()), ...one.options.flatMap(({ long }) => long ?? [])],
    ]),
  )
}

export async function findAdvice(): Promise<Advice[]> {
  const commands = await commandsOfCompasso()
  const inSource = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' }).map((path) => `src/${path}`)
  const ofImage = readdirSync(join(ROOT, 'scripts/container')).map((name) => `scripts/container/${name}`)
  return [...inSource, 'scripts/container.mjs', ...ofImage]
    .filter((file) => /\.(ts|mjs)$/.test(file) && !LEFT_OUT.test(file))
    .sort()
    .flatMap((file) => adviceIn(readFileSync(join(ROOT, file), 'utf8'), commands).map((advice) => ({ file, advice })))
}
