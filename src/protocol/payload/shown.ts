/** Shows a decoded message's payload on one line, for the commands, the console's feeds and the previews of jobs. */
import { jsonInBody, showLarge } from '../display/payloads.ts'
import { type Data, isMap } from '../envelope.ts'
import type { Large } from '../large.ts'
import { stringify } from './text.ts'

/**
 * The AMQP listener stores a body as a string. If that contains a JSON object or list, this shows the JSON itself.
 * The caller must escape the result's control characters.
 * @returns undefined for a message without a payload
 */
export function showPayload({ payload, large, meta }: Data): string | undefined {
  const isAmqpBody = isMap(meta) && 'exchange' in meta && 'routing_key' in meta
  const show = (json: string): string => {
    const body = isAmqpBody ? jsonInBody(json, large == null) : undefined
    return body === undefined ? json : body.trim().replace(/[\t\n\r]\s*/g, ' ')
  }
  if (large != null) return showLarge({ ...(large as Large), preview: show((large as Large).preview) })
  return payload === undefined ? undefined : show(stringify(payload))
}
