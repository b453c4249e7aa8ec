/** Counts what the node's main thread does. */
import type { HeapProfiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { getCallSites } from 'node:util'
import { promiseHooks } from 'node:v8'
import { type Amounts, type Counter, NO_PLACE, type Window } from './orders.ts'

const OWN_FOLDER = '/dist/src/'
const SAMPLE_BYTES = 1024
/** The frames in which the product's function is looked for. */
const FRAMES = 9

export type Counters = {
  /** @param namesCallers whether to find the place of each promise and copy, which is slow */
  begin(window: Window, namesCallers: boolean): Promise<void>
  end(): Promise<Amounts>
}

/** @returns null outside the product and its libraries */
function placeOf(url: string, functionName: string): string | null {
  const file = url.split(OWN_FOLDER)[1] ?? /node_modules\/([^/]+\/)/.exec(url)?.[1]
  return file === undefined ? null : `${file} ${functionName}`
}

function placeOfCaller(): string {
  const site = getCallSites(FRAMES, { sourceMap: false }).find(({ scriptName }) => scriptName.includes(OWN_FOLDER))
  return (site && placeOf(site.scriptName, site.functionName)) ?? NO_PLACE
}

function add(amounts: Amounts, counter: Counter, place: string, amount: number): void {
  amounts[counter] ??= {}
  if (amount > 0) amounts[counter][place] = (amounts[counter][place] ?? 0) + amount
}

/** What Node.js allocates counts for the function that has called it. What the probe allocates does not count. */
function addSamples(amounts: Amounts, node: HeapProfiler.SamplingHeapProfileNode, placeAbove: string): void {
  const { url, functionName } = node.callFrame
  const place = placeOf(url, functionName) ?? placeAbove
  if (!url.startsWith(new URL('.', import.meta.url).href)) add(amounts, 'allocatedKB', place, node.selfSize / 1000)
  for (const child of node.children) addSamples(amounts, child, place)
}

type Sized = { length: number; byteLength?: number }

/** Reports the bytes of each native function that copies, but not of those that it calls itself. */
function watchCopies(onCopy: (bytes: number) => void): void {
  let isInside = false
  const watch = (holder: object, name: string, bytesOf: (result: never, first: never) => number): void => {
    const real: () => never = Reflect.get(holder, name)
    Reflect.set(holder, name, function (this: unknown, ...args: never[]) {
      if (isInside) return Reflect.apply(real, this, args)
      isInside = true
      try {
        const result = Reflect.apply(real, this, args) as never
        onCopy(bytesOf(result, args[0]!))
        return result
      } finally {
        isInside = false
      }
    })
  }
  const lengthOf = (result: Sized | number): number => (typeof result === 'number' ? result : result.length)
  for (const name of ['copy', 'write', 'toString']) watch(Buffer.prototype, name, lengthOf)
  watch(Buffer, 'concat', lengthOf)
  watch(Buffer, 'from', ({ length }: Sized, source: unknown) => (source instanceof ArrayBuffer ? 0 : length))
  watch(Object.getPrototypeOf(Uint8Array.prototype), 'set', (_, source: Sized) => source.byteLength ?? source.length)
}

/** Call this before the product is loaded, because V8 counts only in functions that it compiles later. */
export async function installCounters(): Promise<Counters> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  // Only with `detailed` does V8 go on optimising, so that a small function in a hot loop is inlined, and costs no call.
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  /** Null outside a window for calls. */
  let open: { amounts: Amounts; namesCallers: boolean; stopHook: () => void } | null = null
  const note = (counter: Counter, amount: number): void => {
    if (open !== null) add(open.amounts, counter, open.namesCallers ? placeOfCaller() : NO_PLACE, amount)
  }
  watchCopies((bytes) => note('copiedKB', bytes / 1000))
  return {
    async begin(window, namesCallers) {
      if (window === 'allocations') {
        const collected = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }
        await session.post('HeapProfiler.startSampling', { samplingInterval: SAMPLE_BYTES, ...collected })
      } else {
        await session.post('Profiler.takePreciseCoverage')
        open = { amounts: {}, namesCallers, stopHook: promiseHooks.onInit(() => note('promises', 1)) as () => void }
      }
    },
    async end() {
      const { amounts = {}, stopHook } = open ?? {}
      open = null
      if (stopHook === undefined) {
        addSamples(amounts, (await session.post('HeapProfiler.stopSampling')).profile.head, NO_PLACE)
        return amounts
      }
      stopHook()
      for (const { url, functions } of (await session.post('Profiler.takePreciseCoverage')).result)
        for (const { functionName, ranges } of functions) {
          const place = placeOf(url, functionName)
          if (place !== null) add(amounts, 'calls', place, ranges[0]!.count)
        }
      return amounts
    },
  }
}
