/** One node whose time can be skipped, and the bytes that it reads. Linux only. */
import { existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MALLOC_ENV, V8_FLAGS } from '../../src/run/launcher/launch.ts'
import { planNodes, type TestNode } from '../../test/support/cluster/nodes.ts'
import { atEnd } from '../cleanup.ts'

const QUIET_MS = 2000
/** An idle node reads less in that time. */
const QUIET_BYTES = 200_000
const LIMIT_MS = 30 * 60_000

export type AgeingNode = TestNode & {
  /** The bytes that the process has read since its start, from files and sockets. */
  read(): number
  /** The size of its public files and segments. */
  stored(): number
  /** Waits until no compaction is under way, and the work in the background has ended. */
  settle(): Promise<void>
  /** Lets time pass, and waits for the compaction that is then due, and for all that follows it. */
  skip(ms: number): Promise<void>
  remove(): Promise<void>
}

export async function startAgeingNode(): Promise<AgeingNode> {
  const flags = [...V8_FLAGS, `--import=${new URL('./skipping.js', import.meta.url)}`]
  const { nodes, folder, start, remove } = await planNodes(1, { ...MALLOC_ENV, LOG_FORMAT: 'json' }, flags)
  atEnd(remove)
  const node = nodes[0]!
  const [skipped, directory] = [join(folder, 'skipped'), join(node.env.DATA_DIR!, 'server-1')]
  writeFileSync(skipped, '')
  node.env.BENCH_SKIPPED = skipped
  await start()

  const read = (): number => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${node.pid()}/io`, 'utf8'))![1])
  const switches = (): number => node.log().split('switched to a cut').length
  const isStaging = (): boolean => readdirSync(join(directory, 'private')).some((name) => name.startsWith('cut-'))
  const settle = async (leastSwitches = 0): Promise<void> => {
    for (const limit = performance.now() + LIMIT_MS; performance.now() < limit;) {
      const before = read()
      await sleep(QUIET_MS)
      if (read() - before < QUIET_BYTES && switches() >= leastSwitches && !isStaging()) return
    }
    throw new Error('the node did not come to rest')
  }
  return {
    ...node,
    read,
    settle,
    remove,
    stored: () =>
      [directory, join(directory, 'archive')]
        .filter(existsSync)
        .flatMap((one) => readdirSync(one).map((name) => join(one, name)))
        .filter((path) => path.endsWith('.jsonl'))
        .reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0),
    skip(ms) {
      truncateSync(skipped, statSync(skipped).size + ms / 1000 + 1)
      return settle(switches() + 1)
    },
  }
}
