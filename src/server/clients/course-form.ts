/** The forms of a publication that some subscribers of the course expect. */
import type { Config } from '../../platform/config/config.ts'
import { type Data, extend } from '../../protocol/envelope.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { bytesOfPayload, Payload } from '../../protocol/payload/payload.ts'

export type PublicationForm = Pick<Config, 'publicationEnvelope' | 'publicationSeconds'>

/**
 * The envelope is added beside the usual fields, so that subscribers of both kinds can share a cluster. A plug-in's own
 * `service` or `data` is never replaced.
 */
export function inForm({ publicationEnvelope, publicationSeconds }: PublicationForm, service: string, map: Data): Data {
  const data = publicationSeconds
    ? extend(map, { timestamp: Math.floor((map.timestamp as number) / 1000), timestamp_ms: map.timestamp })
    : map
  const isWrapped = publicationEnvelope && !('service' in map || 'data' in map) && fitsTwice(map.payload)
  return isWrapped ? extend(data, { service, data }) : data
}

const HALF_FRAME = 500_000

/** Only a long list of floats does not fit into a frame twice. MessagePack is at most three times as long as JSON. */
const fitsTwice = (payload: unknown): boolean =>
  !(payload instanceof Payload) || 3 * bytesOfPayload(payload) < HALF_FRAME || encode(payload).length < HALF_FRAME
