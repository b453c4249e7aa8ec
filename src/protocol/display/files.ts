/** What the commands and the console say about a server's files. */
import type { RetentionPolicy } from '../storage.ts'

/** What decides which lines a file keeps: the servers' needs, the policies of its channels, or its own policy. */
export function keeperOf(file: string, policy: RetentionPolicy | null): 'servers' | 'channels' | 'policy' {
  if (file === 'cuts' || file === 'routes') return 'servers'
  return policy === null && ['publications', 'queues', '_pieces', 'skipped'].includes(file) ? 'channels' : 'policy'
}
