/** The major version of Node that package.json requires. scripts/machine.mjs has this number too. */
export const REQUIRED_NODE = 26

/** Says why a version of Node cannot run a cluster, or returns null if it can. */
export function nodeProblem(version: string = process.versions.node): string | null {
  const isOld = Number.parseInt(version, 10) < REQUIRED_NODE
  return isOld ? `Node ${REQUIRED_NODE} or newer is required, but this is ${version}` : null
}

/** Ends the process on a Node that is too old, before any data is touched. */
export function requireNode(): void {
  const problem = nodeProblem()
  if (problem === null) return
  process.stderr.write(`compasso: ${problem}\n`)
  process.exit(1)
}
