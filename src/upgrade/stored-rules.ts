/**
 * The rules that stored data needs. A line has the effect that it had at its level, and a compaction builds the bytes
 * of the level at which it was proposed. Each predicate says whether a level has one of today's rules.
 *
 * `@fixture` names recordings in test/vectors/rules whose replay differs if the predicate always holds, which
 * `unit/upgrade/stored-rules` checks. A field that no server stored below its level needs no predicate.
 */

type Rule = (level: number) => boolean

const from =
  (first: number): Rule =>
  (level) =>
    level >= first

/** Lines age by the time that servers have measured, and not by the wall clocks alone. @fixture level-6 */
export const measuresAges = from(7)

/** The state knows since when a name has had its password. @fixture level-6 */
export const recordsClaims = from(7)

/** The state has format 2, with the level, the barrier and the claims. @fixture level-6 */
export const storesClaims = from(7)

/** The manifest has format 2, with the authors of each channel. @fixture level-6 */
export const listsAuthors = from(7)

/** A program's retention policy gives way to a default that keeps more. @fixture level-6 */
export const yieldsToDefault = from(7)

/** A queue that would begin among expiring messages is refused, and does not cancel the compaction. @fixture level-6 */
export const protectsCompactions = from(7)

/** A compaction that takes up an erasure raises the barrier. @fixture level-6 */
export const fencesErasures = from(7)

/** A take ends only the leases that its event names, and not all overdue ones. @fixture level-7 */
export const namesEndedLeases = from(8)

/** The queues keep about 200,000 jobs in memory, and share the room for ready jobs and tails. @fixture level-7 */
export const hasSmallLimits = from(8)

/** The state has format 3, with the listener's term and routes. @fixture level-9 */
export const storesRoutes = from(10)

/** A queue cannot be set on a channel that is being erased. @fixture level-9 */
export const closesErasedChannels = from(10)

/** A retention policy says whether the listener has asked for it. @fixture level-11 */
export const marksListenerPolicies = from(12)

/** The limit on schedules' payloads counts bytes, and not UTF-16 units. @fixture level-11 */
export const countsPayloadBytes = from(12)

/** A schedule counts its jobs that wait. @fixture level-11 */
export const countsScheduledJobs = from(12)

/** An operator's erasure removes the earlier lines of routes, any of which may name its subject. @fixture level-11 */
export const erasesRouteLines = from(12)

/** A purge reaches the jobs that the listener has taken ahead. @fixture level-12 */
export const marksPurgedLeases = from(13)

/** The manifest has format 3, with the uploads that lines name. @fixture level-13 */
export const listsUploads = from(14)

/** A cluster may have more than 1,000 queues and 10,000 retention policies. @fixture level-14 */
export const allowsManyQueues = from(15)

/** Segments grow with the number of channels that share them. @fixture level-14 */
export const growsSegments = from(15)

/** A schedule is identified by its name and channel, and not by its name alone. @fixture level-15 */
export const sharesScheduleNames = from(16)

/** A schedule's message is read even if the cluster has no queue. @fixture level-15 */
export const watchesSchedules = from(16)

/** A cluster may have more than 20,000 retention policies. @fixture level-16 */
export const allowsManyPolicies = from(17)

/** A dead job has the time of its death. @fixture level-16 */
export const datesDeaths = from(17)

/** Idle jobs are packed, and use up no room of those that can run. @fixture level-16 */
export const packsJobs = from(17)

/** A retention policy's size includes the lines about a channel's jobs. @fixture level-16 */
export const countsJobsInSize = from(17)

/** Jobs that run out of order after a change of `serial` or `per_key` hold up their key. @fixture level-16 */
export const findsOvertakers = from(17)

/** A release does not bring back a dead job. @fixture level-16 */
export const refusesReleaseOfDead = from(17)

/** A done job drops its dead steps, and hands its open ones to its own parent. @fixture level-16 */
export const handsOverSteps = from(17)

/** A channel that nothing uses ends when its lines have expired. @fixture level-16 */
export const endsChannels = from(17)

/** The state knows which channels belong to AMQP queues. @fixture level-16 */
export const declaresChannels = from(17)

/** The records of refusals and the other skipped lines without a channel have owners of their own. @fixture level-16 */
export const splitsSkippedLines = from(17)

/**
 * In a cluster that was founded at this level, the records of refusals expire without a policy for them.
 * @fixture level-16
 */
export const expiresRefusals = from(17)

/** A manifest has a checksum of the pinned positions, by which a build leaves parts unread. @fixture level-16 */
export const sumsPins = from(17)

/** A routine build copies neither a long live file, nor a segment whose rest is about to expire. @fixture level-16 */
export const avoidsCopies = from(17)

/** A lease records whether its take had `waits`. @fixture level-17 */
export const notesWaits = from(18)

/** A done job drops only the dead steps whose errors its handler has received. @fixture level-17 */
export const dropsOnlyReceivedSteps = from(18)

/** A parent that a step has revived is remembered until its next retry. @fixture level-17 */
export const notesRevivals = from(18)

/** A program may lengthen the retention policy that a program has set. @fixture level-17 */
export const lengthensPolicies = from(18)

/** An open job keeps its `dedupe` name when the ring forgets it. @fixture level-17 */
export const keepsNames = from(18)

/** A channel that has had a `publish` since its last queue never ends. @fixture level-17 */
export const keepsPublishedChannels = from(18)

/**
 * Messages are read during an erasure, and after such a `publish`, even if the cluster has no queue.
 * @fixture level-17
 */
export const watchesLateLines = from(18)

/**
 * A build counts a segment's large messages when it estimates how much of it closed jobs have freed.
 * @fixture level-17
 */
export const countsPiecesInSegments = from(18)

/** A listener of this level reads the stored users and policies, so it may have the term. @fixture level-18 */
export const knowsDefinitions = from(18)
