/** `start --temporary`: a temporary cluster for tests in any language. */
import { onParentGone } from '../../../platform/process/parent.ts'
import { onCallerGone } from './caller.ts'
import { launchTemporary } from './cluster.ts'

/**
 * Runs the cluster until SIGINT, SIGTERM or SIGHUP, or until the program that started this one ends.
 * @returns null if the cluster was stopped, otherwise what went wrong
 */
export async function runTemporary(hasListener: boolean): Promise<string | null> {
  const { ready, ended, stop } = launchTemporary(hasListener)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop)
  // A caller that ended before this process could look for it is noticed only when nobody reads the addresses.
  process.stdout.on('error', stop)
  onParentGone(stop)
  onCallerGone(stop)
  const addresses = await ready
  if (addresses !== null) process.stdout.write(`${JSON.stringify(addresses)}\n`)
  return ended
}
