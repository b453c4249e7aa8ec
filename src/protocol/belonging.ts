/**
 * Decides whether two processes belong together (J1 to J3 of core/ref/INVARIANTS.md). The secret cannot tell, because a
 * restored backup has that of its origin. So each process names its cluster. Users' programs and older releases name
 * none, and pass. A process that does not know its cluster yet is *undecided*, and names its ref instead.
 */
import type { Cluster } from './replica.ts'
import { isFoundedOn, isUnfounded } from './restored.ts'

export const UNDECIDED = 'undecided-'

/** A name from the network is printed, so one of any other form counts as none. */
export const readClusterName = (text: unknown): string =>
  typeof text === 'string' && /^[\w-]{1,255}$/.test(text) ? text : ''

/** Whether a name is that of a cluster which exists. */
export const isFounded = (name: Cluster): boolean => name !== '' && !name.startsWith(UNDECIDED) && !isUnfounded(name)

export const areStrangers = (a: Cluster, b: Cluster): boolean => isFounded(a) && isFounded(b) && a !== b

/** Whether requests and keys may pass. An undecided process talks only to those that wait for the same ref. */
export const mayConnect = (a: Cluster, b: Cluster): boolean => a === '' || b === '' || a === b

/** The cluster that more than half of `total` processes name, if there is one. */
export function majorityOf(names: readonly Cluster[], total: number): Cluster | undefined {
  return names.find((name) => isFounded(name) && 2 * names.filter((one) => one === name).length > total)
}

/** Whether a folder, which may be empty or restored, can never be part of that cluster. */
export const contradicts = (theirs: Cluster, folder: Cluster): boolean =>
  isFounded(theirs) && folder !== '' && theirs !== folder && !isFoundedOn(theirs, folder)

/**
 * What a node does after it has asked its peers. `wait` matters only before it starts its roles.
 * @param folder the identity in its folder; empty if there is none
 * @param others what each other peer has named; empty if it has not answered
 * @param isNewcomer whether the folder has not run with this list of peers before
 */
export function judgeNode(folder: Cluster, others: readonly Cluster[], isNewcomer: boolean): 'go' | 'wait' | 'stop' {
  const majority = majorityOf([folder, ...others], others.length + 1)
  if (majority !== undefined) return contradicts(majority, folder) ? 'stop' : 'go'
  if (folder === '') return new Set(others.filter(isFounded)).size > 1 ? 'wait' : 'go'
  // A restored folder may go on, because it serves nobody until its cluster is founded.
  return isNewcomer && others.some((theirs) => areStrangers(theirs, folder)) ? 'wait' : 'go'
}

/**
 * The cluster of a process that has no server's folder, and whose ref has never answered.
 * @param heard what its servers, or else its brokers, have named lately
 * @returns null if it must stay undecided. Among older releases it names nothing, as they do.
 */
export function guessCluster(heard: readonly Cluster[]): Cluster | null {
  const [first, ...more] = new Set(heard.filter(isFounded))
  if (first === undefined) return heard.includes('') ? '' : null
  return more.length === 0 ? first : null
}

export const describeStranger = (who: string, theirs: Cluster, own: Cluster): string =>
  `${who} belongs to cluster ${theirs}, not to this cluster, ${own}`
