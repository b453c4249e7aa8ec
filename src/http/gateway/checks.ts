/** Adds the checks that every request passes, in the order of the calls. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'

/**
 * For a check that never waits, and so needs no promise and no turn of its own.
 * @param check throws to refuse the request, or answers it itself
 */
export function addCheck(
  app: FastifyInstance,
  check: (request: FastifyRequest, reply: FastifyReply) => undefined,
): void {
  app.addHook('onRequest', (request, reply, next) => {
    check(request, reply)
    // Fastify runs no further hook and no handler for a request that has been answered.
    next()
  })
}
