/** The kit: everything that a plug-in needs to define its services, so that it need not import Compasso or zod. */
import { z } from 'zod'
import { quote, refuse } from '../protocol/errors.ts'
import { readService, statelessService, writeService } from '../protocol/service.ts'
import { name, number, page, pageOf, text, whole } from './schema.ts'

export const KIT = {
  /** The three ways to define a service. */
  statelessService,
  readService,
  writeService,
  /** For the schemas of requests: zod, and the building blocks of Compasso's own schemas. */
  z,
  name,
  text,
  number,
  whole,
  page,
  pageOf,
  /** `refuse` makes a refusal. `quote` makes text from outside safe to show in it. */
  refuse,
  quote,
} as const

export type Kit = typeof KIT
