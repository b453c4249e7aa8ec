import { Router } from 'zeromq'

/** A socket that stands in for a broker. It never waits for a peer, and a client may return under its identity. */
export const createRouter = (options: Partial<Pick<Router, 'curveServer' | 'curveSecretKey'>> = {}): Router =>
  new Router({ linger: 0, mandatory: true, handover: true, sendTimeout: 0, ...options })
