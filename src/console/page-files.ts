/**
 * The files of the console's page. There is no bundler: the browser loads the modules that `tsc` wrote, and finds the
 * libraries through an import map. Only files from this list are served, so no URL can lead to another file.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { extname, join, sep } from 'node:path'

const FOLDER = join(import.meta.dirname, 'page')
const LIBRARIES = ['preact', 'preact/hooks', 'preact/jsx-runtime', '@preact/signals', '@preact/signals-core']
const FONT = '@fontsource-variable/source-serif-4/files/source-serif-4-latin-wght'
const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
}

export type PageFiles = {
  html: string
  /** The Content-Security-Policy for `html`. */
  policy: string
  /** All other files, by their path below `/page/`. */
  files: ReadonlyMap<string, { type: string; bytes: Buffer }>
}

let loaded: PageFiles | undefined

/** Reads the files when a browser first asks for them. */
export function pageFiles(): PageFiles {
  loaded ??= load()
  return loaded
}

function load(): PageFiles {
  const files = new Map<string, { type: string; bytes: Buffer }>()
  const add = (path: string, source: string | URL): void => {
    const type = TYPES[extname(path)]
    if (type !== undefined) files.set(path, { type, bytes: readFileSync(source) })
  }
  // Styles at the top of the folder come first, so that each view's own styles can override them.
  const own = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' }).map((path) => path.split(sep))
  for (const parts of own.sort((a, b) => a.length - b.length)) add(parts.join('/'), join(FOLDER, ...parts))
  for (const name of LIBRARIES) add(`lib/${name}.js`, new URL(import.meta.resolve(name)))
  for (const style of ['normal', 'italic'])
    add(`lib/serif-${style}.woff2`, new URL(import.meta.resolve(`${FONT}-${style}.woff2`)))

  const imports = Object.fromEntries(LIBRARIES.map((name) => [name, `/page/lib/${name}.js`]))
  const importMap = JSON.stringify({ imports })
  const links = (ending: string, relation: string): string =>
    [...files.keys()]
      .filter((path) => path.endsWith(ending))
      .map((path) => `<link rel="${relation}" href="/page/${path}">`)
      .join('\n')
  const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Compasso</title>
<link rel="icon" href="/page/icon.svg">
${links('.css', 'stylesheet')}
<script type="importmap">${importMap}</script>
${links('.js', 'modulepreload')}
<script type="module" src="/page/main.js"></script>
<body><noscript>The console needs JavaScript. Programs use POST /rpc and GET /events: see docs/http.md.</noscript></body>
</html>
`
  const policy = [
    "default-src 'none'",
    ...['connect', 'style', 'font', 'img'].map((kind) => `${kind}-src 'self'`),
    `script-src 'self' 'sha256-${createHash('sha256').update(importMap).digest('base64')}'`,
    ...['base-uri', 'form-action', 'frame-ancestors'].map((directive) => `${directive} 'none'`),
  ].join('; ')
  return { html, policy, files }
}
