import { makeCluster, NEWEST_LEVEL } from '../../src/protocol/levels.ts'

/** The identity of a test's cluster. It begins at the newest level, so it serves at once. */
export const CLUSTER = makeCluster('c', NEWEST_LEVEL)
