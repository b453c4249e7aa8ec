/** The options with which `keys add` and `keys set` limit a key. */

import { type Command, InvalidArgumentError } from 'commander'
import type { ClientKey } from '../../../platform/keys/client-keys.ts'
import { commonPatterns, covers } from '../../../platform/keys/narrowing.ts'
import { showRights } from '../../../platform/keys/show-rights.ts'
import { shellWord } from '../../../protocol/display/shell.ts'
import { quote } from '../../../protocol/errors.ts'
import {
  countPatterns,
  KEY_LIMITS,
  NO_RIGHTS,
  RIGHTS,
  type Right,
  type Rights,
  whyNoPattern,
} from '../../../protocol/rights.ts'
import { misuse } from '../../failure.ts'
import { say } from '../../terminal/output.ts'

export type RightsOptions = Partial<Record<Right, string[]>>

const DESCRIPTIONS: Readonly<Record<Right, string>> = {
  send: 'it may publish and enqueue to these channels, and call these RPC workers',
  work: 'it may take and finish the jobs of these queues',
  read: 'it may list and read these channels and queues',
  manage: 'it may create these channels and put queues on them, and create, change and delete these queues',
}

export const PATTERNS_HELP = `
A pattern is a name, or the beginning of names followed by *; put that in quotes. Each option can be repeated.
A key with any of --send, --work, --read and --manage has only these rights.`

export function withRightsOptions(command: Command): Command {
  for (const right of RIGHTS) command.option(`--${right} <pattern>`, DESCRIPTIONS[right], addPattern)
  return command.allowExcessArguments().hook('preAction', ({ args }) => {
    if (args.length > 1)
      throw misuse(`unexpected argument ${quote(args[1])}: repeat an option for each pattern, and put * in quotes`)
  })
}

function addPattern(text: string, earlier: string[] = []): string[] {
  if (text.startsWith('--')) throw new InvalidArgumentError('that is an option; a pattern is missing before it')
  const pattern = text.normalize()
  const wrong = whyNoPattern(pattern)
  if (wrong !== null) throw new InvalidArgumentError(wrong)
  if (/[,?#^ ]/.test(pattern))
    say(`${quote(pattern)} is taken literally: only a * at the end is special, and each pattern needs its own option`)
  return earlier.includes(pattern) ? earlier : [...earlier, pattern]
}

/** @returns undefined if no option names a right */
export function rightsOf(options: RightsOptions): Rights | undefined {
  const rights = { ...NO_RIGHTS }
  for (const right of RIGHTS) rights[right] = options[right] ?? []
  const count = countPatterns(rights)
  if (count > KEY_LIMITS.patterns) throw misuse(`a key may have at most ${KEY_LIMITS.patterns} patterns, got ${count}`)
  warnOfReadingThroughQueues(rights)
  return count === 0 ? undefined : rights
}

function warnOfReadingThroughQueues({ manage, work, read }: Rights): void {
  const unread = manage.find((pattern) => !covers([...read, ...work], pattern))
  const [queue] = commonPatterns(manage, work)
  if (unread === undefined || queue === undefined) return
  const how = `it may make the queue ${shellWord(queue)} on such a channel, and work on that`
  say(`--manage ${shellWord(unread)} also lets this key read what it matches: ${how}`)
}

export function withRights(key: ClientKey, rights: ClientKey['rights']): ClientKey {
  if (rights === undefined) return key
  if (key.worker === null) return { ...key, rights }
  throw misuse(`a key for ${key.worker} opens only that port of BROKER_ROUTES, so it takes no rights`)
}

export const tellRights = ({ name, rights }: ClientKey): string => `the key of ${name} has ${showRights(rights)}`
