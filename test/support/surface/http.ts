/** Starts the console alone, without a cluster, and asks it for its routes, and for the services and error codes. */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { endProcess } from '../child.ts'
import { freeOffset, freePorts } from '../cluster/ports.ts'

export type HttpFacts = { routes: string[]; services: string[]; errors: string[] }

type Method = {
  name: string
  params: { name: string; required: boolean; schema: { deprecated?: boolean } }[]
  errors: { code: number; data: { code: string; retriable: boolean } }[]
}

export async function readHttp(root: string): Promise<HttpFacts> {
  const env = { PORT_OFFSET: String(await freeOffset({})), HEALTH_PORT: String((await freePorts(1))[0]) }
  const { httpPort, healthPort } = loadConfig(env)
  const folder = mkdtempSync(join(tmpdir(), 'compasso-surface-'))
  // A console with a parent process has the routes of the Lab too.
  const child = fork(join(root, 'dist', 'src', 'console', 'main.js'), {
    env,
    cwd: folder,
    execArgv: ['--import', new URL('tell-routes.js', import.meta.url).href],
    silent: true,
  })
  try {
    const routes = await routesOf(child)
    const { methods } = await ask<{ methods: Method[] }>(httpPort, '/openrpc.json')
    // A health port answers an unknown path with the list of its routes.
    const { error } = await ask<{ error: string }>(healthPort, '/')
    return {
      routes: [
        ...routes.map((route) => `HTTP port: ${route}`),
        ...error.match(/\/[\w./-]+/g)!.map((path) => `health port: GET ${path}`),
      ],
      services: methods.flatMap(describeMethod),
      errors: methods[0]!.errors.map(
        ({ code, data }) => `${data.code} is ${code} in JSON-RPC, and is ${data.retriable ? 'retriable' : 'final'}`,
      ),
    }
  } finally {
    await endProcess(child)
    rmSync(folder, { recursive: true, force: true })
  }
}

function routesOf(child: ChildProcess): Promise<string[]> {
  let output = ''
  for (const stream of [child.stdout!, child.stderr!])
    stream.on('data', (chunk) => {
      output += chunk
    })
  return new Promise((resolve, reject) => {
    child.on('message', ({ routes }: { routes?: string[] }) => routes !== undefined && resolve(routes))
    child.on('close', () => reject(new Error(`the console ended before it listened:\n${output}`)))
  })
}

const ask = <Answer>(port: number, path: string): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port, path, agent: false }
    get(options, (response) => resolve(json(response) as Promise<Answer>)).on('error', reject)
  })

/** JSON-RPC takes parameters by position too, except for the other names of fields. */
const describeMethod = ({ name, params }: Method): string[] => [
  name,
  ...params.map((field) => `${name} takes ${field.name}`),
  ...params.filter(({ required }) => !required).map((field) => `${name} works without ${field.name}`),
  ...params
    .filter(({ schema }) => schema.deprecated !== true)
    .map((field, index) => `${name} takes ${field.name} as parameter ${index + 1}`),
]
