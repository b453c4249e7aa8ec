/** The page `GET /`, which describes the gateway for people with curl. Browsers get the console instead. */
import type { FastifyInstance } from 'fastify'
import { packageFile } from '../../platform/base/installation.ts'
import { HttpError } from './http-error.ts'

export type PageFiles = {
  html: string
  /** The Content-Security-Policy for `html`. */
  policy: string
  /** All other files, by their path below `/page/`. */
  files: ReadonlyMap<string, { type: string; bytes: Buffer }>
}

export function addFrontPage(app: FastifyInstance, page: (() => PageFiles) | undefined): void {
  app.get('/', { exposeHeadRoute: true }, async ({ headers }, reply) => {
    if (page === undefined || !headers.accept?.includes('text/html'))
      return reply.type('text/plain; charset=utf-8').send(frontPage(`http://${headers.host ?? 'localhost'}`))
    return reply.header('content-security-policy', page().policy).type('text/html; charset=utf-8').send(page().html)
  })
  app.get<{ Params: { '*': string } }>('/page/*', { exposeHeadRoute: true }, async ({ params }, reply) => {
    const file = page?.().files.get(params['*'])
    if (file === undefined) throw new HttpError(404, 'the page has no such file')
    return reply.type(file.type).send(file.bytes)
  })
}

/** @param base the address of the gateway as the client knows it, `http://host:port` */
function frontPage(base: string): string {
  return `Compasso: the HTTP gateway of a replicated broker for jobs, messages and RPC.

POST /rpc                       JSON-RPC 2.0: method = service, params = its data
POST /session                   log in with user and password; returns a bearer token
GET  /events?channel=NAME       server-sent events; also user=NAME, from=POSITION
GET  /openrpc.json              the services and their parameters
GET  /healthz                   whether the cluster answers requests
GET  /live                      server-sent events: the status and the trace of all processes
GET  /line?log=NAME&n=N         the event at a position
GET  /metrics                   the metrics of all processes, for Prometheus
GET  /summary                   rates, latencies, queues, and who is behind
GET  /logs?level=warn           the newest log lines; also process=NAME, text=WORD
GET  /past?position=N           users, channels and playlists as they stood then
GET  /storage                   what each channel and file keeps, and the erasures
GET  /queues                    the queues, with those in trouble first
GET  /amqp                      AMQP clients and routes; POST /amqp/close closes a connection
POST /command                   what compasso's commands ask with an administrator's login

Create a queue, add a job, and list the open jobs:
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '{"jsonrpc":"2.0","method":"queue.set","params":{"queue":"emails"},"id":1}'
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '{"jsonrpc":"2.0","method":"enqueue","params":{"channel":"emails","payload":{"to":"rita"}},"id":2}'
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '{"jsonrpc":"2.0","method":"queue.jobs","params":{"queue":"emails"},"id":3}'

Publish a message, and follow its channel:
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '{"jsonrpc":"2.0","method":"login","params":{"user":"rita"},"id":1}'
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '{"jsonrpc":"2.0","method":"channel","params":["choro"],"id":2}'
curl -s ${base}/rpc -H 'content-type: application/json' \\
  -d '[{"jsonrpc":"2.0","method":"publish","params":["rita","choro","Good evening"],"id":3},
       {"jsonrpc":"2.0","method":"users","id":4}]'
curl -sN '${base}/events?channel=choro&from=0'

The console: open ${base} in a browser
A worker with curl: ${packageFile('docs/guide/http.md')}
Full description: ${packageFile('docs/reference/http.md')}
`
}
