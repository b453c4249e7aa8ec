/** Asks the servers about storage at their peer ports, with the cluster's key or through the console. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { commandName } from '../../../platform/base/installation.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { AskError, type AskTarget } from '../../../platform/net/ask.ts'
import type { Asking } from '../../../platform/net/ask-storage.ts'
import { closest } from '../../../protocol/closest.ts'
import { peerPortsOf, type Row, readStatus } from '../../cluster/status.ts'
import { EXIT, Failure } from '../../failure.ts'
import { say } from '../../terminal/output.ts'

const LIMIT_MS = 15_000
const PAUSE_MS = 300
/** `internal` is also the code of a broken connection. */
const MAY_PASS: readonly string[] = ['timeout', 'unavailable', 'expelled', 'internal']

export type Servers = {
  /** As they were at the last look. */
  rows(): readonly Row[]
  /** The peer ports of those that have answered then. */
  ports(): AskTarget[]
  /**
   * Puts a question to the server that is furthest, and to others while it gets no final answer.
   * @param isChange whether the request may have an effect
   * @throws {Refused | Failure}
   */
  ask<T>(question: (to: AskTarget, asking: Asking) => Promise<T>, isChange?: boolean): Promise<T>
}

/** A server's final answer is no. */
export class Refused extends Failure {
  /** The refusal's reason, or else its code. */
  readonly kind: string

  constructor({ description, reason, code }: AskError) {
    super(description)
    this.kind = reason ?? code
  }
}

/** @throws if there is no cluster, or its key cannot be read */
export async function reachServers(): Promise<Servers> {
  const config = loadConfig()
  let status = await readStatus(config)
  return {
    rows: () => status.rows,
    ports: () => peerPortsOf(status),
    async ask(question, isChange = false) {
      let isTold = false
      const onPending = (): void => {
        if (!isTold) say('no answer yet: a server is reading its files')
        isTold = true
      }
      const asking = { id: randomUUID(), onPending }
      let why = 'no server answers'
      for (const until = performance.now() + LIMIT_MS; performance.now() < until; await sleep(PAUSE_MS)) {
        for (const to of peerPortsOf(status)) {
          try {
            return await question(to, asking)
          } catch (error) {
            if (!(error instanceof AskError)) throw error
            if (!MAY_PASS.includes(error.code)) throw new Refused(error)
            why = error.description
          }
        }
        status = await readStatus(config).catch(() => status)
      }
      const effect = isChange ? `it may still take effect, which ${commandName()} storage shows` : 'nothing was changed'
      throw new Failure(`${why} — ${effect}; see ${commandName()} status`, EXIT.unreachable)
    },
  }
}

/** For `catch`: turns the refusal of an unknown name into a failure that names a similar one. */
export const ifUnknown =
  (kind: 'channel' | 'user', name: string) =>
  async (error: unknown): Promise<never> => {
    if (!(error instanceof Refused && error.kind === `unknown_${kind}`)) throw error
    const { withClient } = await import('../../cluster/session.ts')
    const { namesToOffer } = await import('../../names.ts')
    const names = await withClient((client) => namesToOffer(client, `${kind}s`, ''), { quiet: true }).catch(
      (): string[] => [],
    )
    const meant = names.find((one) => one.toLowerCase() === name.toLowerCase()) ?? closest(name, names)
    const hint = meant === undefined ? '' : ` (Did you mean ${meant}?)`
    throw new Failure(`there is no ${kind} '${name}'${hint} — nothing was changed; ${commandName()} ${kind}s lists all`)
  }
