/** What the listener tells of itself, in its log and its health. */
import { createComplaints } from '../platform/logger/complaints.ts'
import type { RoleContext } from '../platform/process/role.ts'
import type { Listener, Standing } from './listener.ts'

/** @returns a function to call with each new standing */
export function createReport({ logger, setHealth }: RoleContext, listener: Listener): (standing: Standing) => void {
  const complain = createComplaints(logger)
  let last = listener.standing
  return (standing) => {
    if (last.is === 'active') logger.tell('info', 'the term has ended', { term: last.term.n })
    if (standing.is === 'active') {
      const { term, vhost } = standing
      logger.tell('info', 'the listener is active', { term: term.n, queues: vhost.queues.size })
      setHealth(true, { standing: 'active' })
    } else if (standing.is === 'standby') {
      const { name, address } = standing.active
      logger.tell('info', 'the listener stands by', { active: name, address })
      setHealth(true, { standing: 'standby' })
    } else {
      if (last.is !== 'active') complain('the listener takes no new clients', { why: standing.why })
      setHealth(false, { why: standing.why })
    }
    last = standing
  }
}
