/** What is read from a disk or from the log. Checksums are made after the mutation, so that inputs get past them. */
import assert from 'node:assert/strict'
import { validateHeaderValue } from 'node:http'
import { crc32 } from 'node:zlib'
import { readRecord } from '../../src/core/log-engine/record.ts'
import { readCopied } from '../../src/core/records/copied.ts'
import { createBufferedEvent, createEventReader, idOf } from '../../src/core/records/event.ts'
import { makeGroup, readSegment } from '../../src/core/records/journal.ts'
import { parseLine, SKIPPED } from '../../src/core/records/lines.ts'
import { BlockSums } from '../../src/core/records/sums.ts'
import { createRefState, readPersisted } from '../../src/core/ref/state.ts'
import { createWindow, encodeWindow, readWindow, rememberId, SUCCESS } from '../../src/core/writes/window.ts'
import { StartError } from '../../src/platform/base/start-error.ts'
import { readChecked } from '../../src/platform/disk/checked-json.ts'
import { MalformedError } from '../../src/protocol/msgpack/codec.ts'
import { isLogName } from '../../src/protocol/names.ts'
import { isCount, type Origin } from '../../src/protocol/replica.ts'
import { readSaved as readFollower } from '../../src/server/log-engine/directory.ts'
import { entryOf, readRange, readToken, readWatched } from '../../src/server/log-engine/drivers/etcd-replies.ts'
import { parseCheckpoint } from '../../src/store/directory/format.ts'
import type { FileState } from '../../src/store/files/sums.ts'
import { BYTES, JSON_TEXT } from '../formats.ts'
import { type Target, type Targets, unless } from '../target.ts'
import { json, ORIGIN, SENDER, VIEW } from './samples.ts'

const lines = (...values: unknown[]): Buffer => Buffer.from(values.map((value) => `${json(value)}\n`).join(''))

const EVENT = { clock: 5, origin: ORIGIN, seq: 1, id: 'a', time: 1763690000000, user: 'josé' }
const RECORD = { compasso: 1, ...SENDER, session: 's', attempt: 1, saved: 0 }
const CHECKPOINT = { cluster: 'c', position: 1, digest: '0123456789abcdef', clock: 5 }
const SUMS = { logins: { bytes: 90, sums: 'AAECAw==' } }
const WINDOW_SLOTS = 8

export const FILES: Targets = {
  lines: () => ({
    format: JSON_TEXT,
    samples: [EVENT, { ...EVENT, list: [1] }, { n: 1, ...EVENT, log: 'logins', skipped: 'duplicate' }].map(json),
    read(input) {
      const blob = Buffer.from(`${input}\n`)
      const event = createEventReader(blob, ORIGIN as Origin)(0, 'logins', EVENT.seq)
      const line = parseLine(blob.toString('utf8', 0, event?.end), event === null ? SKIPPED : 'logins')
      if (event === null) return line !== null
      const restarted = line && createBufferedEvent(line.clock, 'logins', line.id, blob, 0, blob.indexOf(10) + 1)
      assert.deepEqual({ ...event, id: idOf(event) }, restarted, 'a restart reads another event')
      return true
    },
  }),

  'copied-lines': () => ({
    format: JSON_TEXT,
    samples: [{ user: 'a "b"\n\u007f' }, { list: [1] }].map((more) => json({ n: 2, ...EVENT, ...more })),
    read(input) {
      // The first line of an origin is always parsed.
      const piece = Buffer.concat([lines({ n: 1, ...EVENT }), input, Buffer.from('\n')])
      const [plain, parsed] = [true, false].map((mayStayBytes) =>
        readCopied({ from: 0, to: 2, files: [['logins', piece]] }, () => mayStayBytes)?.map((line) => {
          const { hi, lo } = createBufferedEvent(0, '', 'id' in line ? line.id : line, piece, 0, 0)
          return [line.n, line.clock, line.origin, line.seq, line.skipped, hi, lo]
        }),
      )
      assert.deepEqual(plain, parsed, 'the lines differ if they are read as bytes')
      return parsed !== undefined
    },
  }),

  journal: () => ({
    format: JSON_TEXT,
    samples: [
      lines({ known: VIEW }),
      lines({ installed: { view: VIEW, position: 1, seals: { [ORIGIN]: 1 } } }),
      lines({ events: ORIGIN, from: 1, logs: [['logins', 1]], bytes: 3 }, {}),
      lines({ copied: 0, to: 1, files: [['logins', 3]] }, {}),
      lines({ next: 2, bytes: 4096 }),
      makeGroup([lines({ idle: '.' })], 1, 1),
    ],
    read(input) {
      const { records, commits } = readSegment(makeGroup([input], 1, 1), 1)
      for (const record of records)
        if (record.type === 'copied')
          assert.ok(
            record.files.every(([log]) => isLogName(log)),
            'a log has a bad name',
          )
      return commits > 0
    },
  }),

  'log-records': () => ({
    format: JSON_TEXT,
    samples: [
      lines({ ...RECORD, type: 'probe' }),
      lines({ ...RECORD, type: 'join', after: 0, writes: ['rules 2'] }),
      lines({ ...RECORD, type: 'batch', number: 1, logs: [['logins', 1]] }, {}),
    ],
    read: (input) => readRecord(input) !== null,
  }),

  etcd() {
    const kv = { version: '7', mod_revision: '12', value: 'e30=' }
    return {
      format: JSON_TEXT,
      samples: [
        json({ header: { revision: '12' }, kvs: [kv] }),
        json({ result: { events: [{ kv }] } }),
        json({ result: { canceled: true, compact_revision: '5' }, error: { message: 'no leader' } }),
      ],
      read(input) {
        const text = input.toString()
        const token = unless(MalformedError, () => readToken(text))
        if (token !== undefined) validateHeaderValue('authorization', token)
        const pairs = unless(MalformedError, () =>
          text.includes('header') ? readRange(text).kvs : readWatched(text).result?.events?.map(({ kv }) => kv),
        )
        const entries = unless(StartError, () => pairs?.map(entryOf))
        for (const { offset, cursor } of entries ?? [])
          assert.ok(isCount(offset) && isCount(cursor), 'a place in the log is not a count')
        return entries !== undefined
      },
    }
  },

  window() {
    const sample = createWindow(WINDOW_SLOTS)
    for (let position = 0; position < WINDOW_SLOTS; position++) rememberId(sample, `${position}`, position, SUCCESS)
    return {
      format: BYTES,
      samples: [Buffer.concat(encodeWindow(sample))],
      read(input) {
        const window = readWindow(WINDOW_SLOTS, input)
        if (window !== null) rememberId(window, '1', WINDOW_SLOTS, SUCCESS)
        return window !== null
      },
    }
  },

  'ref-state': () =>
    checkedFile(
      { cluster: 'c', ranks: [1], names: { a: 1 }, view: VIEW, installed: { 1: 1 }, log: 'l' },
      (text) => readPersisted(readChecked(text)),
      (persisted) => createRefState(persisted, 3, 0),
    ),

  'server.json': () =>
    checkedFile(
      {
        format: 3,
        rank: 1,
        checkpoint: { ...CHECKPOINT, ordered: { [ORIGIN]: 1 } },
        files: SUMS,
        journal: [{ segment: 1, groups: 0, bytes: 0 }],
        window: 7,
      },
      (text) => parseCheckpoint(text, 'server.json'),
      takeSums,
    ),

  'log.json'() {
    const place = { offset: 1, cursor: 1 }
    const members = { 1: { session: 's', origin: ORIGIN, batches: 1, events: 1, saved: 0, heard: 1 } }
    const milestones = [{ ...place, bytes: 9 }]
    const ledger = { identity: 'l', last: { ...place, sum: 1 }, bytes: 9, joins: 1, members, writes: ['w'], milestones }
    return checkedFile({ format: 1, checkpoint: { ...CHECKPOINT, ledger }, files: SUMS }, readFollower, takeSums)
  },
}

/** A JSON file that ends with its checksum. Any error of `parse` means "damaged", but what it accepts must be usable. */
function checkedFile<T>(sample: object, parse: (text: string) => T, use: (value: T) => void): Target {
  return {
    format: JSON_TEXT,
    samples: [json(sample)],
    read(input) {
      const text = input.toString().slice(0, -1)
      const value = unless(Error, () => parse(`${text},\n  "crc": ${crc32(text)}\n}\n`))
      if (value !== undefined) use(value)
      return value !== undefined
    },
  }
}

function takeSums({ files }: { files: Record<string, FileState> }): void {
  for (const file of Object.values(files)) if ('sums' in file) BlockSums.from(file)
}
