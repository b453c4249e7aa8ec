/** The rules see only what habits and hogs do. So every service that writes needs a habit, and every cap a hog. */

import { LISTENER_CAPS } from '../../../src/amqp/listener/caps.ts'
import { SERVER_CAPS } from '../../../src/server/caps.ts'
import { damage } from '../../../src/services/queues/damage.ts'
import { raiseLevel } from '../../../src/services/raise-level.ts'
import { HABITS, wrongClock } from '../habits.ts'
import { HOGS } from '../hogs.ts'
import { DAY_MS, type Rule } from '../node.ts'
import { practise } from './ends.ts'

/** These write a line only for an upgrade, or for jobs that a damaged disk has lost. No client can cause either. */
const WITHOUT_HABIT: readonly string[] = [raiseLevel.name, damage.name]
/** Only an operator adds keys, and the simulated node needs none. */
const WITHOUT_HOG: readonly string[] = ['keys']

export const coverage: Rule = {
  cases: [],
  sharesNode: true,
  async judge(node) {
    await wrongClock(node, 'wrong-clock', 'own-wrong-clock')
    for (const name of Object.keys(HABITS)) await practise(node, new Set([name]), 0)
    await node.pass(30 * DAY_MS, 4)
    for (const service of node.server.app.services.values())
      if ('log' in service && !node.used.has(service.name) && !WITHOUT_HABIT.includes(service.name))
        node.failures.push(`the service ${service.name} writes, but no habit in sim/year/habits.ts uses it`)
    const filled = [...Object.values(HOGS).map(({ cap }) => cap), ...WITHOUT_HOG]
    for (const { name } of [...SERVER_CAPS, ...LISTENER_CAPS])
      if (!filled.includes(name)) node.failures.push(`no hog in sim/year/hogs.ts fills the cap ${name}`)
  },
}
