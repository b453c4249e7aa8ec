/** Finds out which services a cluster has. */
import { loadConfig } from '../../platform/config/config.ts'
import { getJson } from '../../platform/net/http.ts'
import { fieldOf, type JsonSchema, type KnownService } from './fields.ts'
import { gatewayUrl } from './probe.ts'

type Method = {
  name: string
  summary: string
  params: { name: string; required: boolean; schema: JsonSchema }[]
  'x-no-other-params'?: boolean
  'x-workers'?: number
}

/** All services, plug-ins included. Without a gateway, only those that come with Compasso. */
export async function allServices(): Promise<KnownService[]> {
  return (await servicesOfGateway()) ?? (await import('./built-in.ts')).builtInServices()
}

/** The services as the gateway describes them; null if it does not answer, or another program does. */
export async function servicesOfGateway(): Promise<KnownService[] | null> {
  const url = `${gatewayUrl(loadConfig())}/openrpc.json`
  try {
    const { info, methods } = (await getJson(url)) as { info: { title: string }; methods: Method[] }
    if (info.title !== 'Compasso') return null
    return methods.map(
      ({ name, summary, params, 'x-no-other-params': hasNoOtherFields = false, 'x-workers': workers }) => ({
        name,
        summary,
        hasNoOtherFields,
        ...(workers !== undefined && { workers }),
        fields: params.map((param) => fieldOf(param.name, param.schema, param.required)),
      }),
    )
  } catch {
    return null
  }
}
