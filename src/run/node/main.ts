/** A node's process, for containers and service managers. It takes the options of `compasso node`. */
import { Command } from 'commander'
import { requireNode } from '../../platform/base/oldest-node.ts'
import { addNode } from './command.ts'

requireNode()
await addNode(new Command('compasso node')).parseAsync()
