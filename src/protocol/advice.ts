/** J8: a process that refuses a folder cannot know whether its data exists anywhere else. */

/** Ends every message that lets an operator take data out of use. */
export const KEEP_IT = 'Keep whatever you move: it may have the only copy of confirmed writes'

/** For a server that cannot use its folder. */
export const START_EMPTY = `Only if the other servers run and have your data, let this server copy theirs: move its directory away. ${KEEP_IT}`
