/**
 * Checks that something listens at an endpoint before a request is sent. A ZeroMQ socket waits for a peer that may still
 * come, so without this check a command would notice only at its deadline that the cluster is not running.
 */

import { connect } from 'node:net'
import { commandName, startCommand } from '../../platform/base/installation.ts'
import { EXIT, Failure } from '../failure.ts'

/**
 * What is at an endpoint: `there`, a program that speaks ZeroMQ; `other`, a program that speaks something else; `refused`,
 * nothing listens; `silent`, no answer in time; `unknown`, the host name does not exist.
 */
export type Presence = 'there' | 'other' | 'refused' | 'silent' | 'unknown'

const LIMIT_MS = 1500
/** The first byte that a ZeroMQ peer sends, without being asked: its signature is FF, eight bytes, 7F. */
const SIGNATURE = 0xff

/** Whether an endpoint is on this machine. */
export const isLocal = (url: string): boolean => /^\w+:\/\/(127\.|localhost:)/.test(url)

/** Finds out what is at `tcp://host:port`, within 1.5 s. */
export function probe(url: string): Promise<Presence> {
  const [, host, port] = /^tcp:\/\/(.+):(\d+)$/.exec(url) ?? []
  return new Promise((resolve) => {
    const socket = connect({ host: host!, port: Number(port), autoSelectFamily: true })
    const end = (presence: Presence): void => {
      clearTimeout(timer)
      socket.destroy()
      resolve(presence)
    }
    const timer = setTimeout(() => end('silent'), LIMIT_MS)
    socket.once('data', (bytes: Buffer) => end(bytes[0] === SIGNATURE ? 'there' : 'other'))
    socket.once('end', () => end('other'))
    socket.once('error', ({ code }: NodeJS.ErrnoException) => {
      end(code === 'ENOTFOUND' || code === 'EAI_AGAIN' ? 'unknown' : 'refused')
    })
  })
}

/**
 * Checks that a process of the cluster can be reached.
 * @param who broker, proxy or ref
 * @param urls its endpoints; one that answers is enough
 * @throws {Failure} if none answers; the message says what was found and what to do
 */
export async function requireThere(who: string, urls: readonly string[]): Promise<void> {
  const found = await Promise.all(urls.map(probe))
  if (found.includes('there')) return
  throw new Failure(describePresence(found[0]!, who, urls.join(', ')), EXIT.unreachable)
}

const START = startCommand()

const DESCRIPTIONS: { readonly [P in Exclude<Presence, 'there'>]: (who: string, where: string) => string } = {
  refused: (who, where) => `no ${who} at ${where} — is the cluster running? Start it with ${START}`,
  silent: (who, where) =>
    `no answer from the ${who} at ${where} within ${LIMIT_MS / 1000} s — see ${commandName()} doctor`,
  other: (who, where) =>
    `the program at ${where} is not a ${who} — another program uses this port; see ${commandName()} doctor`,
  unknown: (who, where) =>
    `the host name of the ${who} ${where} does not exist — check the environment variable and your network`,
}

/** What was found, followed by ` — ` and what to do about it. */
export const describePresence = (presence: Presence, who: string, where: string): string =>
  presence === 'there' ? `the ${who} answers at ${where}` : DESCRIPTIONS[presence](who, where)
