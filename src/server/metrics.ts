/** The metrics that a server has with every engine, and while it is still loading. */
import { SKIPPED } from '../core/records/lines.ts'
import { sumOf } from '../platform/metrics/histogram.ts'
import type { Readings } from '../platform/metrics/measure.ts'
import { fsyncTimes } from '../store/journal/writer.ts'
import type { Tools } from './peers/tools.ts'

export function serverReadings(tools: Tools, logs: readonly string[]): Readings {
  const { state, position, time: clock } = tools.status()
  return {
    state: { [state]: 1 },
    position: state === 'loading' ? undefined : position,
    // Once the engine runs, storage/report.ts adds the archive.
    files_bytes: sumOf([...logs, SKIPPED].map((log) => tools.readable(log)?.length ?? 0)),
    fsync_seconds: fsyncTimes,
    coordinator: clock?.coordinator ?? undefined,
    // Without an error bound, the offsets mean nothing.
    ...(typeof clock?.errorMs === 'number' && {
      clock_offset_seconds: clock.offsetMs / 1000,
      clock_raw_offset_seconds: clock.rawOffsetMs / 1000,
      clock_error_seconds: clock.errorMs / 1000,
    }),
  }
}
