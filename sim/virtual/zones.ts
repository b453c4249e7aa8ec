/** Lets a simulated process have other time zone data than the rest. */
import { type Process, running } from './scheduler.ts'

/** It is nine hours ahead of UTC, and eight for the processes in `withOtherZoneData`. */
export const DISPUTED_ZONE = 'Asia/Dili'
export const withOtherZoneData = new WeakSet<Process>()

const real = Object.getOwnPropertyDescriptor(Intl.DateTimeFormat.prototype, 'format')!.get!

Object.defineProperty(Intl.DateTimeFormat.prototype, 'format', {
  get(this: Intl.DateTimeFormat) {
    const options = running !== null && withOtherZoneData.has(running) ? this.resolvedOptions() : null
    if (options?.timeZone !== DISPUTED_ZONE) return real.call(this)
    const other = { ...options, timeZone: 'Asia/Makassar' } as Intl.DateTimeFormatOptions
    return real.call(new Intl.DateTimeFormat(options.locale, other))
  },
})
