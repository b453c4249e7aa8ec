/** The forms of a publication that some subscribers of the course expect. */
import type { Config } from '../../platform/config/config.ts'
import { type Data, extend } from '../../protocol/envelope.ts'

export type PublicationForm = Pick<Config, 'publicationEnvelope' | 'publicationSeconds'>

/**
 * The envelope is added beside the usual fields, so that subscribers of both kinds can share a cluster. A plug-in's own
 * `service` or `data` is never replaced.
 */
export function inForm({ publicationEnvelope, publicationSeconds }: PublicationForm, service: string, map: Data): Data {
  const data = publicationSeconds
    ? extend(map, { timestamp: Math.floor((map.timestamp as number) / 1000), timestamp_ms: map.timestamp })
    : map
  return publicationEnvelope && !('service' in map || 'data' in map) ? extend(data, { service, data }) : data
}
