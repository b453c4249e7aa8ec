/** Programs run side by side, so their queues' names differ. */

import type { Program } from '../stage.ts'
import * as definitions from './definitions.ts'
import * as drains from './drains.ts'
import { exhaustion } from './exhaustion.ts'
import * as frameworks from './frameworks.ts'
import * as largeValues from './large-values.ts'
import { monitoring } from './monitoring.ts'
import { namesakes } from './namesakes.ts'
import * as native from './native.ts'
import { operator } from './operator.ts'
import * as overload from './overload.ts'
import { provisioning } from './provisioning/provisioning.ts'
import { rabbit4 } from './rabbit4.ts'
import * as results from './results.ts'
import * as schedules from './schedules.ts'
import { steady } from './steady.ts'
import { tenants } from './tenants.ts'
import * as timers from './timers.ts'
import { topology } from './topology.ts'
import { transientRoutes } from './transient-routes.ts'
import * as workflows from './workflows.ts'

export const PROGRAMS: Readonly<Record<string, Program>> = {
  topology,
  ...frameworks,
  ...overload,
  ...native,
  ...schedules,
  ...workflows,
  ...drains,
  ...results,
  ...largeValues,
  ...definitions,
  ...timers,
  monitoring,
  operator,
  tenants,
  rabbit4,
  exhaustion,
  steady,
  transientRoutes,
  provisioning,
  namesakes,
}

/** These restart the listeners, so they begin before the others. */
export const FIRST_PROGRAMS: readonly string[] = ['exhaustion', 'rabbit4', ...Object.keys(definitions)]
