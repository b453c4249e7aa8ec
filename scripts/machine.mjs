/**
 * Whether this machine can run Compasso. As a program, it ends with one line of advice on a system that cannot run a
 * cluster. `npm start` runs it first, because Windows' shell does not know the `exec` that follows.
 */
import { fileURLToPath } from 'node:url'

/** Why this version of Node will not do, or null. */
export function nodeProblem(version) {
  return Number.parseInt(version, 10) >= 26 ? null : `Node 26 or newer is required, but this is ${version}`
}

if (process.argv[1] === fileURLToPath(import.meta.url) && process.platform === 'win32') {
  process.stderr.write('compasso: a cluster cannot run on Windows; use Docker (docker compose up --build) or WSL 2\n')
  process.exit(1)
}
