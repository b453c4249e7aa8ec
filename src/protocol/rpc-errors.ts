/**
 * Our error codes in JSON-RPC 2.0, where an error is a number and a short text. docs/reference/errors.md lists the
 * numbers.
 */
import type { ErrorCode } from './errors.ts'

/** The codes that the specification defines (section 5.1), with their texts. */
export const RPC_ERRORS = {
  parse: { code: -32700, message: 'Parse error' },
  invalidRequest: { code: -32600, message: 'Invalid Request' },
  methodNotFound: { code: -32601, message: 'Method not found' },
  invalidParams: { code: -32602, message: 'Invalid params' },
  internal: { code: -32603, message: 'Internal error' },
} as const

export type RpcErrorKind = { readonly code: number; readonly message: string }

/**
 * For each of our codes, the specification's code if it means the same; otherwise one from the range reserved for
 * servers.
 */
export const RPC_ERROR_OF: Readonly<Record<ErrorCode, RpcErrorKind>> = {
  bad_request: RPC_ERRORS.invalidParams,
  unknown_service: RPC_ERRORS.methodNotFound,
  internal: RPC_ERRORS.internal,
  unknown_user: { code: -32001, message: 'Unknown user' },
  unknown_channel: { code: -32002, message: 'Unknown channel' },
  already_exists: { code: -32003, message: 'Already exists' },
  reserved_name: { code: -32004, message: 'Reserved name' },
  too_large: { code: -32005, message: 'Too large' },
  not_found: { code: -32006, message: 'Not found' },
  unauthorised: { code: -32007, message: 'Unauthorised' },
  lease_lost: { code: -32008, message: 'Lease lost' },
  full: { code: -32009, message: 'Full' },
  unavailable: { code: -32010, message: 'Unavailable' },
  timeout: { code: -32011, message: 'Timeout' },
  expelled: { code: -32012, message: 'Expelled' },
  expired: { code: -32013, message: 'Expired' },
}

/** For codes that are not ours, which a worker in another language may return. */
export const RPC_OTHER: RpcErrorKind = { code: -32000, message: 'Server error' }
