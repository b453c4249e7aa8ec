/** The nodes of a cluster, for RabbitMQ's checks of its size. `rabbitmqctl` and the management API judge them alike. */
export type Members = {
  /** How many RabbitMQ's settings ask for. */
  target: number
  /** How many count for the majority, whether they run or not. */
  count(): number
  /** How many of them serve now. */
  countRunning(): Promise<number>
}

export function whyTooFew({ target, count }: Members): string | null {
  return count() >= target ? null : `target cluster size not reached: the cluster has ${count()} of ${target} nodes`
}

/** Whether the stop of one running node would stop the others. A single node has no others. */
export function whyCritical(count: number, running: number): string | null {
  if (count === 1 || 2 * (running - 1) > count) return null
  return `${running} of ${count} nodes are running, so the cluster would lose its majority without this one`
}
