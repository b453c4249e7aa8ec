/** Is loaded into the console's process, and tells the parent process every route that Fastify was given. */
import { subscribe } from 'node:diagnostics_channel'
import type { FastifyInstance } from 'fastify'

subscribe('fastify.initialization', (message) => {
  const { fastify } = message as { fastify: FastifyInstance }
  const routes: string[] = []
  fastify.addHook('onRoute', ({ method, url }) => {
    for (const one of [method].flat()) routes.push(`${one} ${url}`)
  })
  fastify.addHook('onListen', async () => {
    process.send!({ routes })
  })
})
