/**
 * Variables that make a process and its children believe that they run in a container, or that they do not, wherever the tests
 * run.
 */
export function seemingly(inContainer: boolean): Record<string, string> {
  const preload = `import fs from 'node:fs'
    import { syncBuiltinESMExports } from 'node:module'
    const { existsSync } = fs
    fs.existsSync = (path) => (/^\\/.*\\.(docker|container)env$/.test(path) ? ${inContainer} : existsSync(path))
    syncBuiltinESMExports()`
  return { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(preload)}` }
}
