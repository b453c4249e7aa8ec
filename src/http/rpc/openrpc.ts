/** Describes the services as an OpenRPC document (https://spec.open-rpc.org), from which tools generate clients. */
import { ERROR_CODES, isRetriable } from '../../protocol/errors.ts'
import { RPC_ERROR_OF } from '../../protocol/rpc-errors.ts'
import type { Method, Methods } from './methods.ts'

/** The oldest version that has all fields used here, so that as many tools as possible can read it. */
const VERSION = '1.2.6'

/** The document has no `servers`, because only a transport knows its address. @param version of this package */
export function openRpcOf(methods: Methods, version: string): Record<string, unknown> {
  return {
    openrpc: VERSION,
    info: {
      title: 'Compasso',
      version,
      description:
        "The cluster's services. Compasso's docs/reference/http.md describes batches, notifications and the header Idempotency-Key.",
      license: { name: 'MIT' },
    },
    methods: [...methods.values()].map(methodObject),
  }
}

const methodObject = ({ name, summary, parameters, hasNoOthers, workers }: Method) => ({
  name,
  summary,
  paramStructure: parameters.length === 0 ? 'by-name' : 'either',
  params: parameters.map(({ name, required, schema }) => ({
    name,
    required,
    schema,
    ...(typeof schema.description === 'string' && { description: schema.description }),
  })),
  // `compasso call` refuses other parameters if this is true.
  'x-no-other-params': hasNoOthers,
  ...(workers !== undefined && { 'x-workers': workers }),
  result: { name: 'reply', schema: REPLY },
  errors: ERRORS,
})

/** The fields that every reply has. Each service adds its own. */
const REPLY = {
  type: 'object',
  required: ['timestamp', 'clock'],
  properties: {
    status: { type: 'string' },
    timestamp: { type: 'number', description: 'the time of the cluster, in milliseconds since 1970' },
    clock: { type: 'integer', minimum: 0, description: 'the Lamport clock' },
  },
}

const ERRORS = ERROR_CODES.map((code) => ({
  ...RPC_ERROR_OF[code],
  data: { code, retriable: isRetriable(code) },
}))
