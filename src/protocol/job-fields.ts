/**
 * The table of the numbers that a server stores for each open job. Everything else about a job, such as its payload,
 * stays in the job's line of `publications.jsonl`.
 *
 * The first ten fields have fixed places in the stored formats. Each later field is an *extension*: it exists from a
 * feature level on, and it takes no bytes while it is 0, so older data keeps its bytes. Requests, lines, packed jobs,
 * the state file, the library and the command line get the extensions from this table. "Add a field to jobs" in
 * docs/internals/recipes.md lists the steps.
 */

/** A number that the queue keeps about a job. Events may change it only from the feature level `since` on. */
type QueueExtension = { setBy: 'queue'; since: number }

/** A whole number from 0 to `max` that a sender can give. Stored lines are read by `max`, so it must never change. */
type SenderExtension = {
  setBy: 'sender'
  since: number
  /** The name in requests, lines and replies. The table's key is the name in the server and in the library. */
  name: string
  max: number
  description: string
}

/** The order of the entries is the order of the stored columns, so a new entry goes at the end. */
export const JOB_FIELDS = {
  /** The job's number, which is the position of its line. */
  n: { setBy: 'cluster' },
  /** The size of its line, which counts against the size limit of a lease. */
  bytes: { setBy: 'cluster' },
  /** When it was added, in Unix ms. */
  time: { setBy: 'cluster' },
  /** The hash of its key, or 0 if it has no key. */
  key: { setBy: 'sender' },
  /** The earliest time to run it, in Unix ms, or 0. A dead job has the time of its death here. */
  due: { setBy: 'sender' },
  /** A higher priority runs first. Only jobs from the AMQP listener can have a negative one. */
  priority: { setBy: 'sender' },
  /** How often it was handed out. */
  attempt: { setBy: 'queue' },
  /** The lease that may finish it, or 0. An expired lease may still do that until the job is taken again. */
  lease: { setBy: 'queue' },
  /** The position of the line with its last error; -1 if its last lease ran out; 0 if it has not failed. */
  failedAt: { setBy: 'queue' },
  /** The position of the last line that names it, or 0. */
  lastLine: { setBy: 'queue' },
} as const

type Table = typeof JOB_FIELDS

export type JobField = keyof Table

/** Stored data has exactly these columns, so this list must never change. */
const FIXED_FIELDS = [
  'n',
  'bytes',
  'time',
  'key',
  'due',
  'priority',
  'attempt',
  'lease',
  'failedAt',
  'lastLine',
] as const

export type FixedField = (typeof FIXED_FIELDS)[number]

// Every further entry of the table must be a complete extension.
JOB_FIELDS satisfies Record<Exclude<JobField, FixedField>, QueueExtension | SenderExtension>

export const JOB_FIELD_NAMES: readonly JobField[] = Object.keys(JOB_FIELDS) as JobField[]

export const EXTENSIONS: readonly JobField[] = JOB_FIELD_NAMES.slice(FIXED_FIELDS.length)

type SenderTable = { [Field in keyof Table as Table[Field] extends SenderExtension ? Field : never]: Table[Field] }

/** The extensions that a sender can give, by their names in the server and in the library. */
export type ExtensionOptions = { -readonly [Field in keyof SenderTable]?: number | undefined }

/** The names of the same extensions in requests, lines and replies. */
export type ExtensionName = Extract<Table[JobField], SenderExtension>['name']

/** A reply has each of them unless it is 0. Without any, this is `unknown`, which adds nothing to a public type. */
export type ExtensionsInReply = [ExtensionName] extends [never] ? unknown : { [Name in ExtensionName]?: number }

export const SENDER_EXTENSIONS: readonly (SenderExtension & { field: JobField })[] = EXTENSIONS.flatMap((field) => {
  const entry: { setBy: string } | SenderExtension = JOB_FIELDS[field]
  return 'name' in entry ? { ...(entry as SenderExtension), field } : []
})
