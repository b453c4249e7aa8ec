#!/usr/bin/env node
// The command line. In a checkout, it first installs dependencies and compiles the sources if that is needed.
import { setup } from '../scripts/setup.mjs'

await setup({ productOnly: true })
await import('../dist/src/cli/main.js')
