/** Runs a script that bundle-main.ts has made. */
import { createRequire } from 'node:module'
import { compileScript, storeCode } from '../../../src/platform/process/script.ts'

const require = createRequire(import.meta.url)

export function runBundle(folder: string): Promise<void> {
  const filename = `${folder}/script.js`
  const script = compileScript(filename)
  // The programs tune V8 for a long life. In a test, that costs a quarter of all CPU time for optimizing code that soon
  // ends. Besides, V8 accepts compiled code only under the flags with which it was stored. One flag is no
  // tuning: a server needs it to free its buffers.
  const v8: typeof import('node:v8') = require('node:v8')
  const setFlags = v8.setFlagsFromString
  v8.setFlagsFromString = (flags: string): void => {
    if (flags === '--expose-gc') setFlags(flags)
  }
  if (process.env.KEEP_COMPILED === '1') process.on('exit', () => storeCode(filename, script))
  const host = { load: (url: string) => import(url) }
  return script.runInThisContext()(require, host)
}
