/** Reads the file of an import in one step. large-upload.ts lets another thread do that. */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { DefinitionsError, readDefinitions } from '../definitions/file.ts'
import { STORED_SECTIONS } from '../definitions/stored/items.ts'
import { LISTENER_LIMITS } from '../limits.ts'

export type Upload = { body: Buffer; contentType: string }

export const listOf = (section: unknown): unknown[] => (Array.isArray(section) ? section : [])

/** @throws {DefinitionsError} */
export async function readUpload(upload: Upload): Promise<Data> {
  const bytes = await fileIn(upload)
  const file = readDefinitions('the body', () => bytes)
  const { storedDefinitions, exchanges, bindings, memoryQueues } = LISTENER_LIMITS
  const limits: [sections: readonly string[], most: number][] = [
    [STORED_SECTIONS, storedDefinitions],
    [['exchanges'], exchanges],
    [['queues'], LIMITS.queues + memoryQueues],
    [['bindings'], bindings],
  ]
  for (const [sections, most] of limits)
    if (sections.reduce((sum, section) => sum + listOf(file[section]).length, 0) > most)
      throw new DefinitionsError(`the file may have at most ${most} ${sections.join(', ')}`)
  return file
}

/** Of a form, as `curl -F` sends it, this gives the field `file`. */
async function fileIn({ body, contentType }: Upload): Promise<Buffer> {
  if (!/^multipart\/form-data/i.test(contentType)) return body
  const form = await new Response(body, { headers: { 'content-type': contentType } }).formData().catch(() => null)
  const file = form?.get('file')
  if (file == null) throw new DefinitionsError('the form must have the field file')
  return typeof file === 'string' ? Buffer.from(file) : Buffer.from(await file.arrayBuffer())
}
