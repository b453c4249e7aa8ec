/**
 * `compasso-cluster/testing`: a real cluster for a test, and jobs for tests without one.
 *
 *     const cluster = await startCluster()
 *     const client = connect(cluster)
 */
import { launchTemporary } from '../launcher/temporary/cluster.ts'

export { type JobFields, makeJob, makeWorkflowJob, type WorkflowJobFields } from './job.ts'

export type TemporaryCluster = {
  /** The endpoint for requests. */
  readonly broker: string
  /** The endpoint for subscriptions. */
  readonly proxy: string
  /** Ends the cluster and removes its folder. It may be called any number of times. */
  stop(): Promise<void>
}

/**
 * Starts a cluster with one server, on free ports and in a temporary folder, whatever the environment and `.env` say.
 * It does not keep this process alive, and it ends with it.
 * @param options with `listener`, the cluster takes AMQP clients too, and its `listener` is their URL
 * @returns the cluster, once it is ready for all requests and subscriptions
 * @throws {Error} that says why the cluster could not start
 */
export function startCluster(options: { listener: true }): Promise<TemporaryCluster & { readonly listener: string }>
export function startCluster(): Promise<TemporaryCluster>
export async function startCluster(options?: { listener: true }): Promise<TemporaryCluster> {
  const cluster = launchTemporary(options?.listener === true)
  const addresses = await cluster.ready
  if (addresses === null) throw new Error((await cluster.ended)!)
  cluster.unref()
  // Without this, the tests would show only that their calls time out.
  const ended = cluster.ended.then((failure) => {
    if (failure !== null) process.stderr.write(`compasso: ${failure}\n`)
  })
  return {
    ...addresses,
    stop() {
      cluster.stop()
      return ended
    },
  }
}
