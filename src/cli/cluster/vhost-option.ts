/** Gives `--vhost` to every command that names a queue or its channel. The command's action gets the native name. */
import type { Command } from 'commander'
import { misuse } from '../failure.ts'
import { givenByAmqpName } from '../terminal/queue-names.ts'

export function addVhostOptions(command: Command): void {
  for (const inner of command.commands) addVhostOptions(inner)
  const names = command.registeredArguments.map((argument) => argument.name())
  const at = names.findIndex((name) => name === 'queue' || name === 'channel')
  const isArgument = at !== -1
  const hasOption = command.options.some(({ long }) => long === '--channel')
  if (!isArgument && !hasOption) return
  const needsQueue = names[at] === 'queue' || command.name() === 'enqueue'
  command.option('--vhost <name>', 'the virtual host of an AMQP queue').hook('preAction', async () => {
    const options = command.opts<{ vhost?: string; channel?: string }>()
    const { vhost } = options
    if (vhost === undefined && !needsQueue) return
    const name = isArgument ? command.args[at] : options.channel
    if (name === undefined) throw misuse(`--vhost needs ${isArgument ? "a queue's name" : '--channel'}`)
    if (vhost === '') throw misuse('--vhost needs a name; the default virtual host is /')
    // Some actions send all their options to the cluster.
    delete options.vhost
    const { findInRoot, findNativeName } = await import('./amqp-names.ts')
    const native = await (vhost === undefined ? findInRoot(name) : findNativeName({ vhost, name }, needsQueue))
    if (native !== name) givenByAmqpName.add(native)
    if (!isArgument) return void command.setOptionValue('channel', native)
    command.args[at] = native
    command.processedArgs[at] = native
  })
}
