/** Records every message of a run for the console's Lab. It only watches: a run is the same with and without it. */
import type { Recording } from '../src/protocol/console/recording.ts'
import type { Happening, MessageLink } from '../src/protocol/trace.ts'

export type Recorder = Pick<Recording, 'records' | 'moments'> & {
  /** @returns a function to call whenever the message arrives */
  sent(from: string, to: string, type: string | undefined): () => void
  stored(who: string): void
  ordered(who: string, log: string, lines: Uint8Array): void
  note(who: string, text: string): void
}

/** @param isDead messages to a dead process are lost */
export function createRecorder(now: () => number, isDead: (who: string) => boolean): Recorder {
  const records: Recording['records'] = []
  const moments: Recording['moments'] = []
  // Some simulated processes have no Lamport clock, so the recorder keeps its own for all of them.
  const clocks = new Map<string, number>()
  const clockOf = (who: string): number => clocks.get(who) ?? 0
  const record = (who: string, happening: Happening, clock = clockOf(who)): void => {
    clocks.set(who, clock)
    records.push({ ...happening, process: processOf(who), at: now(), clock })
  }
  return {
    records,
    moments,
    sent(from, to, type) {
      const link: MessageLink = `${roleOf(from)}>${roleOf(to)}${type === undefined ? '' : ` ${type}`}`
      const message = String(records.length)
      const carried = clockOf(from) + 1
      record(from, { kind: 'sent', link, message }, carried)
      return () => {
        if (!isDead(to)) record(to, { kind: 'received', link, message, carried }, Math.max(clockOf(to), carried))
      }
    },
    stored: (who) => record(who, { kind: 'stored', seqs: {} }),
    ordered(who, log, lines) {
      const positions = [
        ...Buffer.from(lines)
          .toString()
          .matchAll(/^\{"n":(\d+)/gm),
      ].map(([, n]) => Number(n))
      if (positions.length > 0) record(who, { kind: 'ordered', log, first: positions[0]!, last: positions.at(-1)! })
    },
    note(who, text) {
      moments.push({ at: now(), after: records.length, process: processOf(who), text, isBroken: who === 'check' })
    },
  }
}

/** The simulator's `s1` is `server-1`, and its `c1` is `client-1`. */
const processOf = (who: string): string => who.replace(/^s(?=\d)/, 'server-').replace(/^c(?=\d)/, 'client-')
const roleOf = (who: string): string => (who === 'reader' ? 'client' : processOf(who).replace(/-\d+$/, ''))
