/** The oldest major version of Node that runs a cluster. package.json and scripts/machine.mjs name it too. */
export const OLDEST_NODE = 26

/** Says why a version of Node cannot run a cluster, or returns null if it can. */
export function nodeProblem(version: string = process.versions.node): string | null {
  const isOld = Number.parseInt(version, 10) < OLDEST_NODE
  return isOld ? `Node ${OLDEST_NODE} or newer is required, but this is ${version}` : null
}

/** Ends the process on a Node that is too old, before any data is touched. */
export function requireNode(): void {
  const problem = nodeProblem()
  if (problem === null) return
  process.stderr.write(`compasso: ${problem}\n`)
  process.exit(1)
}
