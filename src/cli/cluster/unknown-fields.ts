/** Refuses fields that a service does not have. Servers ignore them for the sake of old clients, so a typing error would be lost. */

import { closest } from '../../protocol/closest.ts'
import type { Data } from '../../protocol/envelope.ts'
import { misuse } from '../failure.ts'
import { inOrder, type KnownService, usageOf } from './fields.ts'

/** Any request may have these fields. */
const COMMON = ['token', 'timestamp', 'clock']

/** Some fields have a Portuguese name too, so people try such names for the others. */
const ENGLISH: ReadonlyMap<string, string> = new Map(
  Object.entries({
    antes: 'before',
    canal: 'channel',
    cidade: 'city',
    depois: 'after',
    faixa: 'track',
    genero: 'genre',
    limite: 'limit',
    mensagem: 'message',
    nome: 'name',
    senha: 'password',
    sobre: 'about',
    usuario: 'user',
  }),
)

/** @throws {Failure} if the data has a field that the service would ignore */
export function refuseUnknownFields(service: KnownService, data: Data): void {
  if (service.hasNoOtherFields !== true) return
  const known = [...service.fields.map(({ name }) => name), ...COMMON]
  const unknown = Object.keys(data).find((name) => !known.includes(name))
  if (unknown === undefined) return
  const plain = unknown.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase()
  const meant = closest(ENGLISH.get(plain) ?? plain, [...inOrder(service.fields).map(({ name }) => name), 'token'])
  const takes = `${service.name} takes ${usageOf(service) || 'no values'}`
  const advice = meant === undefined ? ` — ${takes}; a text with "=" needs field=text` : `; did you mean ${meant}?`
  throw misuse(`there is no field ${unknown}${advice}`)
}

/** @throws {Failure} if a worker's schema requires a field that the data lacks. The cluster does not check that. */
export function refuseMissingFields(service: KnownService, data: Data): void {
  const missing = service.fields.find(({ name, required }) => required && !Object.hasOwn(data, name))
  if (missing === undefined) return
  throw misuse(`the field ${missing.name} is missing — ${service.name} takes ${usageOf(service)}`)
}
