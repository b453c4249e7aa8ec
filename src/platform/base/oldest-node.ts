/** The major version of Node that package.json requires. scripts/machine.mjs has both of these numbers too. */
export const REQUIRED_NODE = 26
/** The Compose files of releases up to 0.4.0 build the image on this version, so a cluster must still start on it. */
const TOLERATED_NODE = 24

/** Says why a version of Node cannot run a cluster, or returns null if it can. */
export function nodeProblem(version: string = process.versions.node): string | null {
  const isOld = Number.parseInt(version, 10) < TOLERATED_NODE
  return isOld ? `Node ${REQUIRED_NODE} or newer is required, but this is ${version}` : null
}

/** Ends the process on a Node that is too old, before any data is touched. */
export function requireNode(): void {
  const problem = nodeProblem()
  if (problem === null) return
  process.stderr.write(`compasso: ${problem}\n`)
  process.exit(1)
}
