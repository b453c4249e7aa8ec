import type { LogDeclaration, NamedValue } from '../../protocol/logs.ts'
import { MESSAGES_LOG, PASSWORDS_LOG } from '../../protocol/names.ts'
import { PAYLOAD } from '../../protocol/payload/fields.ts'
import { PUBLICATIONS } from '../publication.ts'

export const CHAT_LOGS: Record<string, LogDeclaration> = {
  logins: { ends: 'by fallback', authors: ['user'], isAccount: true },
  [PASSWORDS_LOG]: { ends: 'by fallback', authors: ['user'], isAccount: true },
  channels: { ends: 'with channel', authors: [], channel: 'channel' },
  [PUBLICATIONS]: {
    ends: 'with messages',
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
  [MESSAGES_LOG]: {
    ends: 'by policy',
    authors: ['src'],
    mentions: ['dst'],
    messages: 'direct',
    indexed: ['src', 'dst'],
  },
}
