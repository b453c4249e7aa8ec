/** Building blocks for the schemas of events. They are frozen (protocol/frozen.ts), unlike those of requests. */
import { z } from 'zod'
import { isStoredName } from '../protocol/frozen.ts'

export const storedName: z.ZodString = z.string().refine(isStoredName)

export const storedText = (most: number): z.ZodString =>
  z
    .string()
    .max(most)
    .refine((text) => text.isWellFormed())

export const storedWhole = (least: number, most: number = Number.MAX_SAFE_INTEGER): z.ZodInt =>
  z.int().min(least).max(most)
