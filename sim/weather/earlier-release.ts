/**
 * A release before the gate, as far as this code can play it. Below the served level it has only the chat, whose events
 * are the same at every level, and below the level of scopes all keys share their ids. Its other lines are real: they
 * are taken from a data folder that such a release has written.
 */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { z } from 'zod'
import { type ParsedLine, parseLine, spans, textOf } from '../../src/core/records/lines.ts'
import { refuse } from '../../src/protocol/errors.ts'
import { PIECES_LOG } from '../../src/protocol/large.ts'
import { levelOf, type Offer, RULES_LOG } from '../../src/protocol/levels.ts'
import type { Application, Service, WriteService } from '../../src/protocol/service.ts'
import { hasGate } from '../../src/upgrade/gate.ts'
import { SCOPES_LEVEL, SERVED_LEVEL } from '../../src/upgrade/levels.ts'
import type { SimServer } from '../cluster/types.ts'

const CHAT = /^(publish|message|login|channels?|play(list\..+)?)$/
const LACKING = { refusal: refuse('unavailable', 'this release lacks the service') }

/** The folders in test/vectors/data that began at the oldest level, and rose to that of their name before any write. */
export const FOLDERS = ['9-stopped', '10-killed', '11-killed', '12-stopped', '13-killed', '16-killed', '17-killed']

/** The service that stores an event of this log as it is given. */
export const copierOf = (log: string): string => `(copy to ${log})`

export const lacksScopes = ({ version, replica }: SimServer): boolean =>
  !hasGate(version) && replica !== null && levelOf(replica.state) < SCOPES_LEVEL

export function asRelease<State>(app: Application<State>, rules: Offer): Application<State> {
  if (hasGate(rules)) return { ...app, rules }
  const limited = (service: Service<State>): Service<State> => {
    if (!('log' in service)) return service
    const prepare: WriteService<State>['prepare'] = (request, state, occasion) =>
      levelOf(state) >= SERVED_LEVEL || (CHAT.test(service.name) && request.payload == null)
        ? service.prepare(request, state, occasion)
        : LACKING
    return { ...service, prepare }
  }
  const services = new Map([...app.services].map(([name, service]) => [name, limited(service)]))
  for (const log of app.logs) {
    const [name, apply] = [copierOf(log), app.folds.get(log)?.apply]
    const copier = { name, summary: '', ack: 'ordered', schema: z.custom(), log, success: {}, apply }
    services.set(name, { ...copier, prepare: (body) => ({ body }) } as WriteService<State>)
  }
  return { ...app, rules, services }
}

/** The lines of a folder's first server after its rises, up to a gap or a large value, which no simulated file can take. */
export function storedLines(folder: string): ParsedLine[] {
  const all = gunzipSync(readFileSync(new URL(`../../../test/vectors/data/level-${folder}.gz`, import.meta.url)))
  let at = all.indexOf('\n') + 1
  const { files } = JSON.parse(all.toString('utf8', 0, at)) as { files: { path: string; stored: number }[] }
  const lines: ParsedLine[] = []
  for (const { path, stored } of files) {
    const bytes = all.subarray(at, at + stored)
    at += stored
    const log = /^server-1\/(\w+)\.jsonl$/.exec(path)?.[1]
    if (log !== undefined)
      for (const [start, end] of spans(bytes)) lines.push(parseLine(textOf(bytes, start, end), log)!)
  }
  const usual = lines.filter(({ log }) => log !== PIECES_LOG).sort((a, b) => a.n - b.n)
  return usual.filter(({ n, log }, index) => n === index + 1 && log !== RULES_LOG)
}
