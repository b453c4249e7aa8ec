/**
 * The routes for what cannot be set in Compasso: limits, and the parameters of plug-ins. Tools read these before they
 * change anything else, so each read gets its true answer, and only a request that would set something is refused.
 */
import { z } from 'zod'
import { readBody } from './bodies.ts'
import { listEntries } from './entries.ts'
import { notFound, notImplemented } from './errors.ts'
import type { Body } from './query.ts'
import { type Answer, NO_CONTENT, type Request } from './request.ts'

const LIMIT = z.object({ value: z.int() })

export const listNothing = (): Body => ['[]']

export function findNothing(): never {
  throw notFound()
}

export const refuseToSet = (what: string) => (): never => {
  throw notImplemented(what)
}

/** A negative number means that there is no limit. */
export function putLimit({ body }: Request): Answer {
  if (readBody(LIMIT, body).value >= 0) throw notImplemented('limits for single users or virtual hosts')
  return NO_CONTENT
}

export function listVhostLimits({ viewer }: Request, vhost?: string): Body {
  viewer.vhostsNamed(vhost)
  return listNothing()
}

/** The only parameters are the operators' policies. */
export function listParameters(request: Request, component?: string, vhost?: string): Promise<Body> {
  const { viewer } = request
  const names = new Set<unknown>(viewer.vhostsNamed(vhost).map(({ name }) => name))
  return listEntries(
    request,
    'parameters',
    (entry) => viewer.isPolicymaker && names.has(entry.vhost) && (component ?? entry.component) === entry.component,
    ['vhost', 'component', 'name', 'value'],
  )
}
