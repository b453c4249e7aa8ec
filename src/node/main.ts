/** A node's process, for containers and service managers. It takes the options of `compasso node`. */
import { Command } from 'commander'
import { addNode } from './command.ts'

await addNode(new Command('compasso node')).parseAsync()
