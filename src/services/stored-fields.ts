/**
 * Building blocks for the zod schemas that check stored events before they are applied. Every release must accept
 * exactly the same events, or a replay of an old log would give another state. So these checks never change
 * (protocol/frozen.ts), unlike those of requests in schema.ts.
 */
import { z } from 'zod'
import { isStoredName } from '../protocol/frozen.ts'

export const storedName: z.ZodString = z.string().refine(isStoredName)

export const storedText = (maxLength: number): z.ZodString =>
  z
    .string()
    .max(maxLength)
    .refine((text) => text.isWellFormed())

export const storedWhole = (min: number, max: number = Number.MAX_SAFE_INTEGER): z.ZodInt => z.int().min(min).max(max)
