import type { z } from 'zod'
import { HttpError } from './http-error.ts'

/**
 * Checks the parameters of a URL, or of a JSON body.
 * @throws {HttpError} that says what is wrong and which parameters there are
 */
export function readQuery<S extends z.ZodObject>(schema: S, query: unknown): z.output<S> {
  const result = schema.safeParse(query)
  if (result.success) return result.data
  const { path, message } = result.error.issues[0]!
  throw new HttpError(400, `${[...path, message].join(': ')}; this path takes ${Object.keys(schema.shape).join(', ')}`)
}
