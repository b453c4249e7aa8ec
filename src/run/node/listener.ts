/**
 * Runs a node's listener in the server's thread. It faces the most varied input and stores nothing, so an error that it
 * does not catch closes its connections and starts it anew, while the server goes on.
 */
import type { Listener } from '../../amqp/listener/listener.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { LISTENER_AND_CONSOLE_LIMIT_MS } from '../../platform/process/stop-limits.ts'
import type { DirectServer } from '../../protocol/direct-link.ts'
import type { Members } from '../../protocol/members.ts'
import type { Roles } from './roles.ts'

export type NodeListener = {
  /** Resolves when it listens. */
  start(roles: Roles): Promise<void>
  /** Call this when the server has started. Until then, the listener can only ask through the brokers. */
  useServer(direct: DirectServer): void
  stop(roles: Roles): Promise<unknown>
  /** Takes an error that nobody has caught. @returns whether it was the listener's, so that the process can go on */
  recoversFrom(error: unknown): boolean
}

const SOURCES = new URL('../..', import.meta.url).href
/** In the main thread, only the listener runs the code of these folders. */
const OWN_FOLDERS = ['amqp', 'client', 'http']
/** Any role may call these. */
const COMMON_FOLDERS = ['platform', 'protocol', 'services', 'upgrade']

/**
 * Whether the error's stack has the listener's code, and that of no other role. Any error of which that is uncertain
 * ends the process, because the server may have been stopped halfway through a change of its state.
 */
export function isOfListener(error: unknown): boolean {
  const lines = error instanceof Error ? String(error.stack).replace(error.message, '').split('\n') : []
  const folders = lines.flatMap((line) => line.split(SOURCES)[1]?.split('/')[0] ?? [])
  const ofRoles = folders.filter((folder) => !COMMON_FOLDERS.includes(folder))
  return ofRoles.length > 0 && ofRoles.every((folder) => OWN_FOLDERS.includes(folder))
}

export function createNodeListener(logger: Logger, members: Members): NodeListener {
  let listener: Listener | null = null
  let server: DirectServer | null = null
  return {
    async start(roles) {
      const { startListener } = await import('../../amqp/listener/start.ts')
      listener = await startListener(await roles.open('listener'), { ownServer: () => server, members })
    },
    useServer(direct) {
      server = direct
    },
    stop: (roles) => isDoneWithin(roles.stop('listener'), LISTENER_AND_CONSOLE_LIMIT_MS),
    recoversFrom(error) {
      if (listener === null || !isOfListener(error)) return false
      logger.error({ err: error }, 'the listener has failed, and is being started again')
      listener.startAnew()
      return true
    },
  }
}
