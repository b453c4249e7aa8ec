import { toJson } from '../rpc/to-json.ts'

/** An error that is answered with an HTTP status and `{"error": message}`, because the request did not become a call. */
export class HttpError extends Error {
  readonly statusCode: number

  constructor(statusCode: number, message: string) {
    super(message)
    this.statusCode = statusCode
  }
}

/** After these errors the rest of the body is not read, so the connection must be closed. */
export const endsConnection = (statusCode: number): boolean => [408, 413, 415, 429, 503].includes(statusCode)

export const errorBody = (message: string): string => `${toJson({ error: message })}\n`
