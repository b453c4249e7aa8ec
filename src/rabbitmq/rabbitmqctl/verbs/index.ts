import { CLIENT_VERBS } from './clients.ts'
import { DEFINITION_VERBS } from './definitions.ts'
import { PERMISSION_VERBS } from './permissions.ts'
import { POLICY_VERBS } from './policies.ts'
import { STOP_VERBS } from './stop.ts'
import { TOPOLOGY_VERBS } from './topology.ts'
import { TUNING_VERBS } from './tuning.ts'
import { USER_VERBS } from './users.ts'
import type { Verb } from './verb.ts'

export const VERBS: ReadonlyMap<string, Verb> = new Map(
  [
    USER_VERBS,
    PERMISSION_VERBS,
    POLICY_VERBS,
    TOPOLOGY_VERBS,
    CLIENT_VERBS,
    DEFINITION_VERBS,
    STOP_VERBS,
    TUNING_VERBS,
  ].flatMap(Object.entries),
)
