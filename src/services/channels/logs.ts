/**
 * Declares the logs of channels and direct messages. A declaration tells compaction what makes its lines expire
 * (`ends`), which fields name a user, channel or key that can be erased, and which fields are indexed. protocol/logs.ts
 * describes each field.
 */
import type { LogDeclaration, NamedValue } from '../../protocol/logs.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import { PAYLOAD } from '../../protocol/payload/fields.ts'
import { PUBLICATIONS } from '../publication.ts'

export const CHANNEL_LOGS: Record<string, LogDeclaration> = {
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
    // Older clients know nothing of payloads, and expect `user` and `message` in every item.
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
