/** The oldest major version of Node that runs a cluster. package.json and scripts/machine.mjs name it too. */
export const OLDEST_NODE = 26

export const isNodeTooOld = (version: string): boolean => Number.parseInt(version, 10) < OLDEST_NODE
