/**
 * The list of the server's halves of the queues' features (feature.ts). It does not compile unless it has a half for
 * each entry in services/queues/features.ts that declares work for the server. Their tasks run in this order.
 */

import type { FEATURES } from '../../services/queues/features.ts'
import { serveConversion } from './conversion/index.ts'
import type { FeatureHost, ServerHalf } from './feature.ts'
import { serveReports } from './reports/index.ts'
import { serveSchedules } from './schedules/index.ts'
import { serveSteps } from './steps/index.ts'
import { serveUploads } from './uploads/index.ts'
import { serveWaits } from './waits/index.ts'
import { serveWorkflows } from './workflows/index.ts'

type Entries = typeof FEATURES
type NameWithServer = {
  [Name in keyof Entries]: Entries[Name] extends { server: object } ? Name : never
}[keyof Entries]

export const serveFeatures = (host: FeatureHost): { [Name in NameWithServer]: ServerHalf<Entries[Name]> } => ({
  schedules: serveSchedules(host),
  steps: serveSteps(host),
  waits: serveWaits(host),
  uploads: serveUploads(host),
  reports: serveReports(host),
  workflows: serveWorkflows(host),
  conversion: serveConversion(host),
})
