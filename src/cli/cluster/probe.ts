/**
 * Checks that something listens at an endpoint before a request is sent. A ZeroMQ socket waits for a peer that may still
 * come, so without this check a command would notice only at its deadline that the cluster is not running.
 */

import { connect } from 'node:net'
import { commandName } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { EXIT, Failure } from '../failure.ts'
import { hasNodes, startAdvice } from './starting.ts'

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

export const hostOf = (url: string): string => url.replace(/^tcp:\/\/|:\d+$/g, '')

/** No variable says where the gateway is. It is expected on the broker's host, or where docker-compose.yml puts it. */
export function gatewayUrl({ brokerUrls, httpPort }: Config): string {
  const host = hostOf(brokerUrls[0]!)
  return `http://${host === 'broker' ? 'console' : host}:${httpPort}`
}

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

/** `there` if one of the endpoints answers, else what is at the first. */
export async function probeAny(urls: readonly string[]): Promise<Presence> {
  const found = await Promise.all(urls.map(probe))
  return found.includes('there') ? 'there' : found[0]!
}

/**
 * Checks that a process of the cluster can be reached.
 * @param who broker, proxy or ref
 * @param urls its endpoints; one that answers is enough
 * @throws {Failure} if none answers; the message says what was found and what to do
 */
export async function requireThere(who: string, urls: readonly string[]): Promise<void> {
  const presence = await probeAny(urls)
  if (presence !== 'there')
    throw new Failure(inOneLine(describeAbsence(presence, who, urls.join(', '))), EXIT.unreachable)
}

/** What is wrong, and what to do about it. */
export type Cause = { what: string; advice: string }

export const inOneLine = ({ what, advice }: Cause): string => `${what} — ${advice}`

export type Absence = Exclude<Presence, 'there'>

export function describeAbsence(absence: Absence, who: string, where: string, config?: Config): Cause {
  const doctor = `see ${commandName()} doctor`
  switch (absence) {
    case 'refused':
      return { what: `no ${who} at ${where}`, advice: startAdvice(config, where) }
    case 'silent':
      return { what: `no answer from the ${who} at ${where} within ${LIMIT_MS / 1000} s`, advice: doctor }
    case 'other':
      return { what: `the program at ${where} is not a ${who}`, advice: `another program uses this port; ${doctor}` }
    case 'unknown':
      return {
        what: `the host name of the ${who} ${where} does not exist`,
        // The name of a container or pod ends with it.
        advice: hasNodes(config)
          ? 'start that node, or check PEERS'
          : 'check the environment variable and your network',
      }
  }
}
