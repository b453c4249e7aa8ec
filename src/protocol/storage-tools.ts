/**
 * The requests about storage that a server answers on its peer port, and their replies. They need the cluster's key.
 * Times are in ms since 1970. `askStorage` in platform/net/ask-storage.ts gives each request an id and waits for it.
 */

import type { Discard } from './discards.ts'
import type { DiskStatus } from './disk.ts'
import type { Loss } from './losses.ts'
import type { Cluster, Rank } from './replica.ts'
import type { PolicyFile, RetentionPolicy, Subject } from './storage.ts'

export type EngineName = 'builtin' | 'etcd' | 'rabbitmq'

/** Why an erasure is refused on RabbitMQ. @param option how the reader asks for an erasure of the files only */
export const streamKeeps = (option: string): string =>
  "this cluster's log is a stream of RabbitMQ, which keeps every event, so an erasure would be incomplete; " +
  `with ${option}, the lines are removed from the servers' files`

/** The server is still reading its files. Send the same request again, with the same `id`. */
export type Pending = { pending: true }

/** The limit of channels in a report: those pinned by a queue or with an operator's policy, then the largest. */
export const REPORT_CHANNELS = 1000

export type Amount = { lines: number; bytes: number }

/** Position and time of a line. */
export type Oldest = { n: number; time: number }

export type FileReport = {
  /** Without `.jsonl`. */
  file: string
  /** What the live file and its segments take on the disk, also with lines that have expired. */
  bytes: number
  pieces: number
  /** How many lines have not expired. Null in a brief report, and for the file of a plug-in. */
  lines: number | null
  oldest: Oldest | null
  rule: RetentionPolicy | null
  /** Set if `rule` is the fallback. */
  isFallback?: true
  /** The position of the newest line that has expired by the file's policy; 0 if none has. */
  floor: number
}

/** `lines` and `bytes` are those of the channel's messages that have not expired. */
export type ChannelReport = Amount & {
  channel: string
  oldest: Oldest | null
  /** Its own policy, or else the default, the fallback or the built-in one. 0 in both fields keeps everything. */
  rule: RetentionPolicy | null
  isDefault: boolean
  isFallback?: true
  /** The position of its newest message that has expired; 0 if none has. */
  floor: number
  /** The queue that has not loaded messages which the policy would remove. */
  heldBy: string | null
}

/** The last compaction to which a server has switched its files. `sha256` is that of the manifest. */
export type SnapshotReport = { cut: number; position: number; sha256: string }

/** A compaction that is not agreed yet. A majority of `ranks` must build it, and `built` have. */
export type CompactionReport = { cut: number; position: number; time: number; ranks: Rank[]; built: Rank[] }

/** Where an erasure stands. It never names the subject. */
export type ErasureReport = {
  /** The position of its event. */
  erasure: number
  kind: Subject['kind']
  time: number
  /** `hidden`: no read returns the lines. `cleaning`: a compaction has removed them, but `waiting` may have traces. */
  state: 'hidden' | 'cleaning' | 'complete'
  /** Both are null while it is `hidden`. */
  cut: number | null
  lines: number | null
  /** Only after the compaction of a user's own erasure: how many lines stay, and need an operator. */
  kept?: number
  clean: { rank: Rank; time: number }[]
  waiting: Rank[]
  /** Ranks that were forgotten before they were clean. Their directories may still have the lines. */
  forgotten: Rank[]
}

/**
 * Without `fresh`, lines and channels may be those of an earlier reading of the files, which is repeated in the
 * background now and then. With `brief`, no file is read, the reply is never `Pending`, and the only channels are those
 * with a policy of their own or that a queue holds back, with 0 as their lines and bytes. All other fields are current.
 */
export type StorageRequest = { fresh?: boolean; brief?: boolean }

export type StorageReport = DiskStatus & {
  rank: Rank
  engine: EngineName
  position: number
  /** When the files were read; null in a brief report. */
  surveyed: number | null
  freeBytes: number
  /** Whether this server's log output has the texts of messages. */
  logsTexts: boolean
  files: FileReport[]
  /** The largest first. */
  channels: ChannelReport[]
  /** How many more channels have messages or a policy. */
  moreChannels: number
  defaultRule: RetentionPolicy | null
  fallbackRule?: RetentionPolicy
  /** The bound of the default history by this server's disk, in bytes. Missing if new queues get no built-in policy. */
  historyBound?: number
  jump: Jump | null
  /** The time of the last backup, if one is marked. */
  backupAt?: number
  /** The lines that were given up as damaged, if any were. */
  losses?: Loss[]
  /** What this server's starts have discarded at the end of its journal, if they have. */
  discards?: Discard[]
  base: SnapshotReport | null
  /** The last compaction that is agreed, or 0. It is above that of `base` until this server has switched to it. */
  agreed: number
  cut: CompactionReport | null
  /** All that are not complete and the newest that are, newest first. */
  erasures: ErasureReport[]
}

/**
 * `ahead`: the clocks show so much more time than the servers have measured, and lines wait because of that. `back`:
 * the last compaction has a date so far in the future.
 */
export type Jump = { direction: 'ahead' | 'back'; ms: number }

export function describeJump({ direction, ms }: Jump): string {
  const hours = Math.round(ms / 3_600_000)
  const length = hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`
  return direction === 'ahead'
    ? `the clocks have jumped ${length} ahead, or the cluster was stopped for that long; lines that are too old only because of this are not removed yet`
    : `the clocks have jumped back: the last cut is dated ${length} in the future; no line goes early because of this`
}

/** Confirms the `time` of a preview. The request for a preview needs no time. */
export type TimeRequest = { time?: number; preview?: boolean }
export type TimeReply = { time: number }
export type TimePreview = TimeReply & Preview & { jump: Jump | null }

/** What a policy is for. */
export type KeepTarget = { channel: string } | { default: true } | { fallback: true } | { file: PolicyFile }

/**
 * `ms` and `bytes` are 0 for no limit, and one of them may be left out. With `unset`, the policy is removed, and a
 * channel follows the default again. With `preview`, nothing changes. An unknown channel is refused with `not_found`.
 */
export type KeepRequest = KeepTarget & (Partial<RetentionPolicy> | { unset: true }) & { preview?: boolean }

/** The lines that would go. Rewriting their files takes `roomBytes` for a while, or else several compactions. */
export type Preview = Amount & { roomBytes: number; freeBytes: number }

/** The channel is spelt as in the files. `rule` is null after `unset`, and `before` is the policy that it replaces. */
type Keeping = { target: KeepTarget; rule: RetentionPolicy | null; before: RetentionPolicy | null }

/**
 * `openJobs` messages would leave `history`, but stay for the workers. `heldBy` has some of the queues that keep further
 * messages which the policy would remove. `resumed` counts the channels whose `keep_ms` would apply in place of the
 * default, and names those with the shortest ages. `overridden` does the same for those where the default would apply
 * in place of `keep_ms`.
 */
export type KeepPreview = Keeping &
  Preview & {
    openJobs: number
    heldBy: { channel: string; queue: string }[]
    resumed?: AskedLimits
    overridden?: AskedLimits
    /** The default or fallback as it applies to the target until now, if it does. It then replaces `before`. */
    followed?: RetentionPolicy
    /** The fallback, if it applies after an `unset`. */
    fallback?: RetentionPolicy
    /** The built-in policy, if it applies to new queues after an `unset`. */
    builtIn?: RetentionPolicy
    /** Set if the default or fallback also limits AMQP queues that exist. */
    coversAmqp?: true
    /** With the fallback as the target: the default, which leaves no channel to it. */
    defaultRule?: RetentionPolicy
  }

export type AskedLimits = { count: number; channels: { channel: string; ms: number; bytes: number }[] }

export type KeepReply = Keeping

/**
 * Refused with `not_found` if the subject is unknown and no line names it. On RabbitMQ, whose stream keeps everything,
 * it is refused with `bad_request` unless `files_only` is set, also with `preview`.
 */
export type EraseRequest = Subject & { preview?: boolean; files_only?: boolean }

/** `notCovered` has the places that may keep copies, as phrases for people, such as `backups`. */
export type Coverage = { notCovered: string[]; logsTexts: boolean }

/** `subject` is spelt as in the files. `queues` are removed with their channel. */
export type ErasePreview = Preview &
  Coverage & {
    subject: Subject
    queues: string[]
    found?: FoundMessage
    /** How many jobs would lose their results too, because their expired messages may have been the subject's. */
    unclaimed?: number
  }

/** What tells a message from others, without its text. */
export type FoundMessage = { time: number; user?: string; channel?: string; src?: string; dst?: string }

/** Refused with `not_found` if there is no such erasure, or its receipt is no longer kept. */
export type ErasureRequest = { erasure: number }

export type ErasureReply = ErasureReport & Coverage

/** Refused with `not_found` if the server has no snapshot. `file` gives a file of `archive/` if `log` is its name. */
export type SnapshotReply = SnapshotReport & { cluster: Cluster }

/** Requests and replies by service. With `preview`, the replies are those of `StoragePreviews`. */
export type StorageTools = {
  /** For a backup: `length` bytes of JSON in pages (server/storage/inventory.ts). `after` is a Lamport clock. */
  inventory: [{ after: number } | { token: string; from: number }, { token: string; length: number; bytes: Uint8Array }]
  /** Marks the backup of an inventory that this process has given. */
  backup: [{ digest: string; replaces?: string }, Record<string, never>]
  storage: [StorageRequest, StorageReport]
  keep: [KeepRequest, KeepReply]
  erase: [EraseRequest, ErasureReply]
  erasure: [ErasureRequest, ErasureReply]
  time: [TimeRequest, TimeReply]
  /** Ends the warnings of the losses up to the one whose `n` is `acknowledge`. */
  damage: [{ acknowledge: number }, Record<string, never>]
  base: [Record<string, never>, SnapshotReply]
}

export type StoragePreviews = { keep: KeepPreview; erase: ErasePreview; time: TimePreview }
