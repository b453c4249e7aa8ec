/**
 * The files of the console's page. There is no bundler: the browser loads the modules that `tsc` wrote, and finds the
 * libraries through an import map. That map also leads to `protocol/display`, the only code that the page shares with
 * the commands. Only files from this list are served, so no URL can lead to another file.
 */

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { extname, join, posix, sep } from 'node:path'
import type { PageFiles } from '../http/gateway/front-page.ts'
import { commandName } from '../platform/base/installation.ts'

const FOLDER = join(import.meta.dirname, 'page')
const SHARED_FOLDER = join(import.meta.dirname, '../protocol/display')
/** scripts/page.mjs copies these and the fonts into the page's folder. */
export const LIBRARIES = ['preact', 'preact/hooks', 'preact/jsx-runtime', '@preact/signals', '@preact/signals-core']
const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.woff2': 'font/woff2',
}

let loaded: PageFiles | undefined

/** Reads the files when a browser first asks for them. */
export function pageFiles(): PageFiles {
  loaded ??= load()
  return loaded
}

function load(): PageFiles {
  const files = new Map<string, { type: string; bytes: Buffer }>()
  const add = (path: string, source: string): void => {
    const type = TYPES[extname(path)]
    if (type !== undefined) files.set(path, { type, bytes: readFileSync(source) })
  }
  // Styles at the top of the folder come first, so that each view's own styles can override them.
  const own = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' }).map((path) => path.split(sep))
  for (const parts of own.sort((a, b) => a.length - b.length)) add(parts.join('/'), join(FOLDER, ...parts))
  for (const name of readdirSync(SHARED_FOLDER)) add(`lib/display/${name}`, join(SHARED_FOLDER, name))

  const imports = Object.fromEntries(LIBRARIES.map((name) => [name, `/page/lib/${name}.js`]))
  // A browser resolves the page's relative imports of the shared folder to `/protocol/display/`.
  const importMap = JSON.stringify({ imports: { ...imports, '/protocol/display/': '/page/lib/display/' } })
  // The browser's work for a request costs more than its bytes. So there is one stylesheet, and only the modules of the
  // first screen are loaded at once.
  const styles = [...files].flatMap(([path, { bytes }]) => (path.endsWith('.css') ? [bytes] : []))
  files.set('all.css', { type: TYPES['.css']!, bytes: Buffer.concat(styles) })
  const preloaded = [...importedBy('main.js', files).map((path) => `/page/${path}`), ...Object.values(imports)]
  const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="command" content="${encodeURIComponent(commandName())}">
<title>Compasso</title>
<link rel="icon" href="/page/icon.svg">
<script type="importmap">${importMap}</script>
<link rel="stylesheet" href="/page/all.css">
<link rel="preload" href="/page/lib/serif-normal.woff2" as="font" crossorigin>
${preloaded.map((url) => `<link rel="modulepreload" href="${url}">`).join('\n')}
<script type="module" src="/page/main.js"></script>
<body><noscript>The console needs JavaScript. Programs use POST /rpc and GET /events: see Compasso's docs/reference/http.md.</noscript>
<p id="loading">The console is loading. If this text stays, reload the page.
<span lang="pt-BR">O console está carregando. Se este texto ficar, recarregue a página.</span></p></body>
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

/** A module, and all modules of the page that it imports statically, directly or not. */
function importedBy(first: string, files: PageFiles['files']): string[] {
  const paths = new Set([first])
  for (const path of paths)
    for (const [, relative] of String(files.get(path)?.bytes).matchAll(/^import .* from ["'](\..*)["']/gm))
      paths.add(posix.join(posix.dirname(path), relative!).replace('../../protocol/', 'lib/'))
  return [...paths]
}
