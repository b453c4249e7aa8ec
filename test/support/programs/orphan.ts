/** Preloaded with `--import`. It closes the IPC channel before the program begins, as the early death of the parent does. */
import { once } from 'node:events'

process.disconnect!()
await once(process, 'disconnect')
