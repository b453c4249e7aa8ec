/** Compiles this checkout if needed, and runs tests. `--help` lists the arguments. */
import { setup } from './setup.mjs'

await setup()
await import('../dist/test/runner/main.js')
