/**
 * Refuses a request whose `meta` or progress has an integer that the decoder has rounded. Only the bytes tell such an
 * integer from a float, so a body is read a second time if it has a number of that size.
 */
import { isMap, type Request } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { decodeWithBigInts } from '../../protocol/msgpack/integers.ts'
import { describeRounded, hasLongNumber } from '../../protocol/msgpack/json-input.ts'
import { type Layout, type PayloadField, PLAIN_IN_REQUESTS, placesOf } from '../../protocol/payload/fields.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import type { Application } from '../../protocol/service.ts'

export function refuseRounded(
  { services }: Application,
  requests: readonly Request[],
  body: Buffer,
  layout: Layout,
): void {
  let exact: unknown[] | undefined
  for (let index = 0; index < requests.length; index++) {
    const request = requests[index]!
    const places = placesOf(PLAIN_IN_REQUESTS, request.service)
    if (request.wrong !== null || !hasLongNumberAt(request.data, places)) continue
    if (isOfPlugin(services.get(request.service))) continue
    exact ??= [decodeWithBigInts(body, layout)].flat()
    const [why] = roundedAt(Object(exact[index]).data, places, '')
    if (why !== undefined) request.wrong = refuse('bad_request', why)
  }
}

function hasLongNumberAt(data: unknown, places: readonly PayloadField[]): boolean {
  if (!isMap(data)) return false
  for (const { name, inner } of places) {
    const value = data[name]
    if (
      inner === null ? hasLongNumber(value) : Array.isArray(value) && value.some((one) => hasLongNumberAt(one, inner))
    )
      return true
  }
  return false
}

/** @returns a description of each integer that would come back with other digits */
function roundedAt(data: unknown, places: readonly PayloadField[], path: string): string[] {
  return places.flatMap(({ name, inner }) => {
    const value = Object(data)[name]
    if (inner === null) return roundedIn(value).map((digits) => describeRounded(path + name, digits))
    return Array.isArray(value) ? value.flatMap((one, at) => roundedAt(one, inner, `${path}${name}.${at}.`)) : []
  })
}

function roundedIn(value: unknown): string[] {
  if (typeof value === 'bigint') return `${Number(value)}` === `${value}` ? [] : [`${value}`]
  return Array.isArray(value) || isMap(value) ? Object.values(value).flatMap(roundedIn) : []
}
