/**
 * The newest log records of a process, for the console. Warnings and errors are kept apart, so that the chatter of a
 * busy process does not push them out. Debug records are not kept.
 */

/** This many ordinary records are kept, and as many warnings and errors. */
export const KEPT_RECORDS = 200
const MAX_LINE = 4096
/** The texts of a longer line are cut to this length. */
const MAX_TEXT = 500
const INFO = 30
const WARN = 40
/** pino begins every line with the level, which has two digits. */
const LEVEL_AT = '{"level":'.length

export type KeptRecord = { level: number; time: number; msg?: string } & Record<string, unknown>

export type RecentLog = {
  /** Takes a line of JSON from the logger. */
  add(line: string): void
  /** The records, oldest first. */
  read(): KeptRecord[]
  /** Forgets all records, because they may tell of something that was erased. */
  clear(): void
}

export function createRecentLog(): RecentLog {
  const ordinary: string[] = []
  const warnings: string[] = []
  return {
    add(line) {
      const level = Number(line.slice(LEVEL_AT, LEVEL_AT + 2))
      if (level < INFO) return
      const lines = level < WARN ? ordinary : warnings
      if (lines.push(line.length > MAX_LINE ? shorten(line) : line) > KEPT_RECORDS) lines.shift()
    },
    read: () => [...ordinary, ...warnings].map(toRecord).sort((a, b) => a.time - b.time),
    clear() {
      ordinary.length = 0
      warnings.length = 0
    },
  }
}

/** The records of this process. */
export const recentLog = createRecentLog()

/** A bot logs the direct messages that it receives. So a `text` leaves the process only if it was said in a channel. */
function toRecord(line: string): KeptRecord {
  const record: KeptRecord = JSON.parse(line)
  if (record.channel === undefined) delete record.text
  return record
}

function shorten(line: string): string {
  const record: KeptRecord = JSON.parse(line, (_, value) =>
    typeof value === 'string' && value.length > MAX_TEXT ? `${value.slice(0, MAX_TEXT)}…` : value,
  )
  const shorter = JSON.stringify(record)
  return shorter.length > MAX_LINE ? JSON.stringify(record, ['level', 'time', 'msg']) : shorter
}
