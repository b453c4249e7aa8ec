/** What the commands, the log and the console say about a server's files and their sizes. */
import type { RetentionPolicy } from '../storage.ts'

/** What decides which lines a file keeps: the servers' needs, the policies of its channels, or its own policy. */
export function keeperOf(file: string, policy: RetentionPolicy | null): 'servers' | 'channels' | 'policy' {
  if (file === 'cuts' || file === 'routes') return 'servers'
  return policy === null && ['publications', 'queues', '_pieces', 'skipped'].includes(file) ? 'channels' : 'policy'
}

/** The size of a file or a disk, with three digits, in units of 1,000. The caller words the amount. */
export function inByteUnit(bytes: number): { amount: number; unit: string } {
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  let [size, index] = [bytes, 0]
  for (; size >= 999.5 && index < units.length - 1; index++) size /= 1000
  return { amount: Number(size.toPrecision(3)), unit: units[index]! }
}

export function showBytes(bytes: number): string {
  const { amount, unit } = inByteUnit(bytes)
  return `${amount} ${unit}`
}
