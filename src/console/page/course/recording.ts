/** Opens a file that the simulator wrote, when it is chosen or dropped anywhere on the page. */
import { signal } from '@preact/signals'
import type { Moment, Recording } from '../../../protocol/console/recording.ts'
import { request } from '../api.ts'
import { linkTo } from '../route.ts'

const FORMAT: Recording['format'] = 'compasso-simulation-1'

/** `recording` is null if the file is something else. `first` is the moment to show first. */
export const opened = signal<{ name: string; recording: Recording | null; first?: Moment | undefined } | null>(null)

export async function openRecording(file: File | undefined): Promise<void> {
  if (file === undefined) return
  const value = await file
    .text()
    .then(JSON.parse)
    .catch(() => null)
  opened.value = { name: file.name, recording: isRecording(value) ? value : null }
  location.assign(linkTo('lab', 'simulator'))
}

/** The sample was recorded with `npm run sim -- --seed 32 --profile crashes --rage 3000 --trace sample-run.json`. */
export async function openSample(): Promise<void> {
  // The page's header says so if the console does not answer.
  const recording = await request<Recording>('/page/course/sample-run.json').catch(() => null)
  if (recording === null) return
  const crash = recording.moments.find(({ text }) => text === 'loses power')
  opened.value = { name: 'sample-run.json', recording, first: crash }
}

export function acceptDroppedFiles(): void {
  for (const type of ['dragover', 'drop'] as const)
    addEventListener(type, (event) => {
      if (!event.dataTransfer?.types.includes('Files')) return
      event.preventDefault()
      if (type === 'drop') void openRecording(event.dataTransfer.files[0])
    })
}

type Fields = Record<string, 'string' | 'number'>

const FIELDS_OF_KIND = new Map<string, Fields>([
  ['sent', { link: 'string', message: 'string' }],
  ['received', { link: 'string', message: 'string', carried: 'number' }],
  ['stored', {}],
  ['ordered', { last: 'number' }],
])

const has = (value: unknown, fields: Fields | undefined): boolean =>
  fields !== undefined && Object.entries(fields).every(([name, type]) => typeof Object(value)[name] === type)

function isRecording(value: unknown): value is Recording {
  const { format, records, moments } = Object(value)
  return (
    format === FORMAT &&
    has(value, { seed: 'number', profile: 'string' }) &&
    Array.isArray(records) &&
    records.length > 0 &&
    records.every(
      (one) => has(one, { process: 'string', at: 'number', clock: 'number' }) && has(one, FIELDS_OF_KIND.get(one.kind)),
    ) &&
    Array.isArray(moments) &&
    moments.every((one) => has(one, { process: 'string', at: 'number', after: 'number', text: 'string' }))
  )
}
