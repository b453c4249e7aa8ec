/** Decodes the query strings and JSON bodies of requests. Fastify's own parsers would pass on what is not UTF-8, garbled. */
import { parse } from 'node:querystring'
import type { FastifyInstance } from 'fastify'
import { decodeBody, describeNotUtf8 } from '../../protocol/body-text.ts'
import { addCheck } from './checks.ts'
import { HttpError } from './http-error.ts'

export function decodeRequests(app: FastifyInstance): void {
  addCheck(app, (request) => {
    const start = request.url.indexOf('?')
    if (start !== -1) request.query = decodeQuery(request.url.slice(start + 1))
  })
  const parseJson = app.getDefaultJsonParser('error', 'error')
  app.addContentTypeParser<Buffer>('application/json', { parseAs: 'buffer' }, (request, body, done) => {
    const text = decodeBody(body)
    if (typeof text === 'string') void parseJson(request, text, done)
    else done(new HttpError(400, describeNotUtf8(text)))
  })
}

function decodeQuery(query: string): unknown {
  for (const escapes of query.match(/(%[\da-f]{2})+/gi) ?? []) {
    try {
      decodeURIComponent(escapes)
    } catch {
      throw new HttpError(400, `${escapes.slice(0, 30)} in the URL is not UTF-8; write ã as %C3%A3, and % as %25`)
    }
  }
  return parse(query)
}
