/**
 * The module `channels`: named streams of messages that clients create, publish to and read, and the direct messages
 * between users. This file lists its services for ../index.ts. A job queue reads its jobs from a channel.
 */
import { channel } from './channel.ts'
import { channels } from './channels.ts'
import { history } from './history.ts'
import { message } from './message.ts'
import { publications } from './publications.ts'
import { publish } from './publish.ts'
import { createChannels } from './state.ts'

/** @internal */
export const CHANNELS = {
  publish,
  /** Lists the services. The caller passes `publish` with the checks that queues add, which this module does not know. */
  servicesWith: <Publish>(checkedPublish: Publish) =>
    [channel, channels, checkedPublish, message, history, publications] as const,
  createState: createChannels,
} as const
