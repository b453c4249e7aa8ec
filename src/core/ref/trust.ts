/**
 * Decides what a server makes of the answer to its heartbeat from `ref`, the process that manages membership. The
 * verdict is to accept the answer (`take`), to ignore it, or to stop.
 *
 * An answer may contradict the server: `ref` has another cluster, log or engine, or another process has the server's
 * rank. But `ref` is one process, and may itself have the wrong data folder, so it must never stop a healthy majority
 * (invariant J2 in src/core/ref/INVARIANTS.md). Such an answer therefore counts as no answer, unless the server is
 * shown to be the one out of place.
 *
 * The contradictions, in the order in which `judgeAnswer` checks them:
 *
 * 1. `ref` is *foreign*: it belongs to another cluster.
 * 2. A *misfit*: `ref` and the server disagree on whether an external log orders the writes (`unfit`), or on which log.
 * 3. `outvoted`: the cluster of `ref` and this server is a minority among the configured servers.
 * 4. `holder`: another live process has this server's rank.
 */
import { KEEP_IT, START_EMPTY } from '../../protocol/advice.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { type Cluster, isCluster, isView, NO_CLUSTER, type Rank } from '../../protocol/replica.ts'
import { describeLateRestore, isUnfounded } from '../../protocol/restored.ts'
import { mayBeSame } from './ranks.ts'
import { quorumOf } from './state.ts'

/** How long a server that starts among foreign servers looks for another server of its own cluster, ms. */
const ALONE_MS = 10_000
/** How long a server waits for its rank while `ref` hears another process that has it, ms. */
const RIVAL_MS = 5000
/** On an overloaded machine, both times grow by this multiple of `slackMs`. */
const SLACK_FACTOR = 5
/** Of a longer gap between two answers only this much counts, because one side may have stood still, ms. */
const MAX_GAP_MS = 1250

const OTHER_LOG =
  'LOG_URL leads to another log than the one that this cluster follows; all servers need the same LOG_URL, and its ' +
  `nodes must form one cluster. The cluster may also have moved to a new log without this server or ref. ${START_EMPTY}`

/** `engineAdvice` says what to do if LOG_URL does not fit the cluster. */
export type Place = { rank: Rank; directory: string; refUrl: string; engineAdvice: string }

export type Trust = {
  readonly place: Place
  /** Since this process started, a `ref` has agreed with it, or it has heard another server of its cluster. */
  isVouchedFor: boolean
  answeredAt: number | null
  /** For how long in a row the answers have shown a foreign `ref` with a majority of its own servers, ms. */
  outnumberedMs: number
  /** For how long in a row they have shown another process with this rank, ms. */
  rivalledMs: number
}

/** What a server knows without `ref`. */
export type Standing = {
  cluster: Cluster
  /** Only with LOG_URL: the identity of its log, or null until it has read the log. */
  log?: string | null | undefined
  /** The size of its cluster; null until its directory is loaded. */
  total: number | null
  hearsOthers: boolean
  slackMs: number
}

export type Verdict = { type: 'take' } | { type: 'ignore' | 'stop'; why: string }

export const createTrust = (place: Place): Trust => ({
  place,
  isVouchedFor: false,
  answeredAt: null,
  outnumberedMs: 0,
  rivalledMs: 0,
})

/** @param answer the data of the answer to a heartbeat */
export function judgeAnswer(trust: Trust, own: Standing, answer: Data, now: number): Verdict {
  const gapMs = Math.min(now - (trust.answeredAt ?? now), MAX_GAP_MS)
  trust.answeredAt = now
  if (own.hearsOthers) trust.isVouchedFor = true
  if (isOfOtherCluster(own.cluster, answer)) return judgeForeignRef(trust, own, answer, gapMs)
  trust.outnumberedMs = 0

  const { directory, rank } = trust.place
  const misfit = misfitOf(trust.place, own, answer)
  if (misfit !== null) {
    // This server is the misplaced one if nobody has agreed with it since its start, or if a majority works with this
    // `ref`.
    if (!trust.isVouchedFor || majorityIn(answer) > 0) return { type: 'stop', why: misfit }
    return { type: 'ignore', why: 'ref has another log or engine than this cluster, so this server goes on without it' }
  }
  if (isCluster(answer.outvoted)) {
    const problem = `${directory} belongs to cluster ${own.cluster}, but most servers here belong to cluster ${answer.outvoted}`
    const remedy = `to join them, stop ref, and move aside its folder and this one. ${KEEP_IT}`
    return { type: 'stop', why: `${problem}; ${remedy}` }
  }
  // With an external log, `ref` need not decide: only the process that has joined the log last counts (invariant L2 in
  // src/core/log-engine/README.md).
  trust.rivalledMs = answer.holder === undefined || own.log !== undefined ? 0 : trust.rivalledMs + gapMs
  if (trust.rivalledMs > RIVAL_MS + SLACK_FACTOR * own.slackMs) {
    const problem = `${directory}: rank ${rank} belongs to ${quote(answer.holder)}, which is alive`
    return { type: 'stop', why: `${problem}, so this server must start again with another rank` }
  }
  const isSameLog = own.log !== null && own.log === answer.log
  if (own.cluster !== NO_CLUSTER && own.cluster === answer.cluster && isSameLog) trust.isVouchedFor = true
  return { type: 'take' }
}

export const isOfOtherCluster = (own: Cluster, { cluster }: Data): boolean =>
  isCluster(cluster) && !mayBeSame(own, cluster)

function judgeForeignRef(trust: Trust, own: Standing, answer: Data, gapMs: number): Verdict {
  const refCluster = answer.cluster as Cluster
  // A majority of one proves nothing, because any server that was started once without peers forms such a cluster.
  const isOutnumbered = own.total !== null && majorityIn(answer) > 1
  trust.outnumberedMs = isOutnumbered ? trust.outnumberedMs + gapMs : 0
  // A cluster of one decides at once: it has no other server to wait for, and would confirm writes meanwhile.
  const isAlone = own.total === 1 || trust.outnumberedMs > ALONE_MS + SLACK_FACTOR * own.slackMs
  // An *unfounded* disk has a restored backup. It can only found a new cluster, which this `ref` will not do.
  if (isUnfounded(own.cluster) || (isAlone && !trust.isVouchedFor))
    return { type: 'stop', why: describeForeignRef(trust.place, own.cluster, refCluster) }
  const problem = `the ref at ${trust.place.refUrl} has cluster ${refCluster} instead of ${own.cluster}`
  return { type: 'ignore', why: `${problem}, so this server goes on without it; check that address and ref's DATA_DIR` }
}

export function describeForeignRef(
  place: Pick<Place, 'directory' | 'refUrl'>,
  ownCluster: Cluster,
  refCluster: Cluster,
): string {
  if (isUnfounded(ownCluster)) return describeLateRestore(refCluster)
  const problem = `${place.directory} belongs to cluster ${ownCluster}, but the ref at ${place.refUrl} belongs to cluster ${refCluster}`
  return `${problem}: set REF_URL or the peers to those of ${ownCluster}, or correct DATA_DIR here or at ref. ${START_EMPTY}`
}

/** Why a `ref` of the same cluster does not fit, or null. One of the two folders may be from before a move to a log. */
function misfitOf({ engineAdvice }: Place, { log }: Standing, answer: Data): string | null {
  if (typeof answer.unfit === 'string') return `${answer.unfit}; ${engineAdvice}`
  return log && typeof answer.log === 'string' && log !== answer.log ? OTHER_LOG : null
}

/** How many members report to this `ref`, if they are a majority of its cluster; otherwise 0. */
function majorityIn({ servers, view, ranks }: Data): number {
  const members = Array.isArray(servers)
    ? servers.filter((server) => isMap(server) && server.member === true).length
    : 0
  const quorum = isView(view) ? view.quorum : quorumOf(Array.isArray(ranks) ? ranks.length : 1)
  return members >= quorum ? members : 0
}
