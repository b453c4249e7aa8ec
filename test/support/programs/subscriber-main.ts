/** A process that subscribes to a channel and sends the text of each message, without its padding, to its parent process. */
import { connect } from '../../../src/client/client.ts'

const [proxy, channel] = process.argv.slice(2) as [string, string]
process.on('disconnect', () => process.exit(0))
const client = connect({ broker: 'tcp://127.0.0.1:9', proxy })
const subscription = client.subscribe(channel, { live: true })
await subscription.ready
process.send!('ready')
for await (const { message } of subscription) process.send!(String(message).trimEnd().replace(/x+$/, '').trimEnd())
