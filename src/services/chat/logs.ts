import type { LogDeclaration, NamedValue } from '../../protocol/logs.ts'
import { MESSAGES_LOG, PASSWORDS_LOG } from '../../protocol/names.ts'
import { PAYLOAD } from '../../protocol/payload/fields.ts'
import { PUBLICATIONS } from '../publication.ts'

export const CHAT_LOGS: Record<string, LogDeclaration> = {
  logins: { authors: ['user'], isAccount: true },
  [PASSWORDS_LOG]: { authors: ['user'], isAccount: true },
  channels: { authors: [], channel: 'channel' },
  [PUBLICATIONS]: {
    authors: ['user'],
    channel: 'channel',
    key: 'key',
    schedule: 'schedule',
    lineage: 'lineage',
    messages: 'of channels',
    indexed: ['channel'],
    payloads: PAYLOAD,
    largeValues: ({ large }) => (large == null ? undefined : [large as NamedValue]),
    // Some readers know nothing of payloads.
    besidePayload: { user: '', channel: undefined, message: '' },
  },
  [MESSAGES_LOG]: { authors: ['src'], mentions: ['dst'], messages: 'direct', indexed: ['src', 'dst'] },
}
