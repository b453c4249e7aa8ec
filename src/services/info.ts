/**
 * The service `info`, which reports the name, software versions and uptime of the server that happens to answer. It
 * uses no replicated state, and every access key may call it.
 */
import { NOTHING, statelessService } from './define.ts'
import { nothing } from './schema.ts'

/**
 * @contract info
 * `uptime` is in seconds.
 */
export const info = statelessService({
  name: 'info',
  summary: 'The software and the uptime of the server that answers.',
  schema: nothing,
  needs: NOTHING,
  answer(_, { server, version, node, os, uptimeSeconds }) {
    return { data: { status: 'sucesso', server, version, node, os, uptime: uptimeSeconds() } }
  },
})
