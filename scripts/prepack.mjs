/** Builds all that `compasso-cluster` ships into this checkout. It is part of `npm pack`. */
import { writeCommonJs } from './commonjs.mjs'
import { root, setup } from './setup.mjs'
import { LIBRARY, TESTING, writeDeclarations } from './types.mjs'

await setup({ productOnly: true })
writeDeclarations(root, [LIBRARY, TESTING])
await writeCommonJs(root, [LIBRARY, TESTING])
