/** Chooses ACCESS for a container without peers, or of docker-compose.yml, whose operator has not set it. */
import { hasUsersIn } from '../../amqp/listener/definitions/file.ts'
import { hasStoredUsers, mayDefineUsers } from '../../platform/config/access.ts'
import type { Config } from '../../platform/config/config.ts'
import { hasStoredMark } from '../../platform/config/stored-marks.ts'
import { notedNodes } from '../../platform/process/peers-note.ts'
import { MARKS } from '../../protocol/stored-definitions.ts'

/** @param hasUsers whether this start defines users. Those of an earlier start count too. */
export const defaultAccess = (dataDir: string, hasUsers: boolean): 'passwords' | 'open' =>
  hasUsers || hasStoredUsers(dataDir) ? 'passwords' : 'open'

/** Only a node without peers counts the users that have replaced `guest`, because peers must all choose alike. */
export const definesUsers = (config: Config): boolean =>
  mayDefineUsers({ ...config, amqpDefinitions: null }) ||
  (config.amqpDefinitions !== null && hasUsersIn(config.amqpDefinitions)) ||
  (notedNodes(config.dataDir) === null && hasStoredMark(config.dataDir, MARKS.lostGuest))
