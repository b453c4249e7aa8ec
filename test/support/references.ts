/**
 * Which top-level declarations of the compiled product use which others. In a bundle, types and most comments are gone,
 * and no local variable has the name of a top-level one, so a search for names is enough.
 */
import { join } from 'node:path'
import { build, stop } from 'esbuild'

/** `file` is relative to `src`, and has no ending. The bundler may have appended digits to `name`. */
export type Declaration = { file: string; name: string; code: string }

const TEXTS_AND_COMMENTS = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|^ *(?:\/\/|\/\*\*| \*[ /]).*/gm
const CLASS_MEMBERS = /(?<=^ {2})\w+/gm
/** Leaves out properties, keys, and the heads of methods. */
const NAMES = /(?<![\w$#\\]|[^.]\.)(?!(?<=^ +(?:get |set |\*)?)\w+\(.*\) \{$)[A-Za-z_$][\w$]*(?![\w$:])/gm

export async function readDeclarations(files: readonly string[]): Promise<Declaration[]> {
  const folder = join(import.meta.dirname, '../../src')
  const { outputFiles } = await build({
    stdin: { contents: files.map((file) => `import './${file}.js'`).join('\n'), resolveDir: folder },
    absWorkingDir: folder,
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    treeShaking: false,
    ignoreAnnotations: true,
    supported: { 'template-literal': false },
  }).finally(stop)
  let file = ''
  return outputFiles[0]!.text.split(/^(?=[a-z]|\/\/ )/m).flatMap((part) => {
    file = /^\/\/ (.+)\.js$/m.exec(part)?.[1] ?? file
    const names = /^(?:var|let|const|class|(?:async )?function\*?) ([\w$]+|[{[][^=]+)/.exec(part)?.[1] ?? ''
    const code = (/^var \S+ = class\b/.test(part) ? part.replace(CLASS_MEMBERS, '') : part).replace(
      TEXTS_AND_COMMENTS,
      '',
    )
    return (names.match(NAMES) ?? []).map((name) => ({ file, name, code }))
  })
}

/** The chains of uses that lead from the roots to a forbidden declaration. */
export function findUses(
  all: readonly Declaration[],
  roots: readonly Declaration[],
  isForbidden: (one: Declaration) => boolean,
): string[] {
  const byName = new Map(all.map((one) => [one.name, one]))
  const chains = new Map(roots.map((root) => [root, root.name]))
  const found: string[] = []
  for (const [{ file, code }, chain] of chains)
    for (const name of new Set(code.match(NAMES))) {
      const used = byName.get(name)
      if (used === undefined || chains.has(used)) continue
      if (isForbidden(used)) found.push(`${file}: ${chain} > ${name}`)
      else chains.set(used, `${chain} > ${name}`)
    }
  return found
}
