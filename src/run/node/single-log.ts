/**
 * The log of a single node, for people. Its operator has no cluster to think of, so the routine work of ref, broker,
 * proxy and replication is left out. Warnings and errors stay as they are.
 */

import { levelOf } from '../../platform/logger/formatter.ts'
import { byMessage, count, type LogRecord } from '../../platform/logger/phrases.ts'
import { showBytes } from '../../protocol/display/files.ts'
import type { LogMessage } from '../../protocol/log-messages.ts'
import type { Output } from '../launcher/output.ts'

const OF_CLUSTER: ReadonlySet<unknown> = new Set<LogMessage>([
  ...(['taking heartbeats', 'heartbeat', 'heartbeats', 'waiting for ref', 'new view', 'installed view'] as const),
  ...(['view without this server', 'new coordinator', 'round', 'built a cut', 'the cluster answers'] as const),
  ...(['taking requests', 'taking workers', 'requests', 'forwarding', 'publications'] as const),
])
/** Only these roles face the operator's clients by name. The others speak as the node. */
const NAMED_ROLES: readonly string[] = ['listener', 'console']
/** Writes are summed up for this long, ms. */
const SUM_MS = 60_000
/** This many records of a start are kept, in case it fails. */
const MOST_KEPT = 50

/** Wraps the output of a node that has no peers, and that logs sentences. */
export function asSingleNode(output: Output): Output {
  let leftOut: [name: string, line: string][] = []
  let isStarting = true
  let isStopping = false
  let writes = 0
  let toldAt = Date.now()

  const takeWrites = (time: number): string[] => {
    const lines = writes === 0 ? [] : [`stored ${count(writes, 'write')}`]
    writes = 0
    toldAt = time
    return lines
  }
  const reword = byMessage<string>({
    '… is loaded': () => 'the data is loaded',
    replicated: ({ events, time }) => {
      writes += events
      return time - toldAt < SUM_MS ? [] : takeWrites(time)
    },
    stopped: ({ time }) => [...takeWrites(time), 'stopped'],
    'the listener is active': ({ queues }) => `the listener is active, with ${count(queues, 'queue')}`,
    'began an erasure': ({ erasure, kind }) =>
      `erasure ${erasure} has begun: no read returns the lines of that ${kind}`,
    'switched to a cut': ({ bytes }) => `the files are compacted, and keep ${showBytes(bytes)} of older data`,
    'clean after an erasure': () => 'the files have no trace left of what was erased',
  })
  const isOfCluster = ({ msg, backEnd, rules }: LogRecord): boolean => {
    if (msg === 'the term has ended') return isStopping
    if (msg === 'level of rules') return isSettled(rules)
    return OF_CLUSTER.has(msg) || backEnd === 'servers'
  }

  return {
    text: output.text,
    record(name, line) {
      const record = JSON.parse(line) as LogRecord
      if (levelOf(record) !== 'info') {
        // Whoever looks into a crash or a start that hangs needs to know how far each role has come.
        if (record.err !== undefined || String(record.msg).startsWith('this node is not ready')) {
          for (const earlier of leftOut) output.record(...earlier)
          leftOut = []
        }
        return output.record(name, line)
      }
      if (record.msg === 'node ready') isStarting = false
      if (record.msg === 'stopping') isStopping = true
      if (isOfCluster(record)) {
        if (isStarting && leftOut.length < MOST_KEPT) leftOut.push([name, line])
        return
      }
      const lines = reword(record, 0, null)
      // A message's Lamport clock orders it among those of other servers.
      const shown = lines === null ? { ...record, event_clock: undefined } : { ...record, msg: 'in plain words', lines }
      output.record(NAMED_ROLES.includes(name) ? name : 'node', JSON.stringify(shown))
    },
  }
}

/** Whether no upgrade waits to be finished. */
function isSettled(rules: unknown): boolean {
  const { level, knows } = rules as { level: number; knows: number }
  return level >= knows
}
