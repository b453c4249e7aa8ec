/** What an `exchange.declare` says about its exchange. */
import { checkArguments } from '../arguments.ts'
import type { Methods } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'
import { EXCHANGE_TYPES, type ExchangeSettings } from './exchange.ts'

type Declaration = Pick<Methods['ExchangeDeclare'], 'type' | 'durable' | 'autoDelete' | 'internal' | 'arguments'>

/** @throws {Refusal} */
export function checkExchangeType(type: string): void {
  if (!EXCHANGE_TYPES.includes(type))
    refuse('COMMAND_INVALID', `unknown exchange type '${type}'; Compasso has ${EXCHANGE_TYPES.join(', ')}`)
}

/** @throws {Refusal} */
export function readExchange({ type, durable, autoDelete, internal, arguments: given }: Declaration): ExchangeSettings {
  const { 'alternate-exchange': alternate = null } = given
  checkArguments('exchange', given)
  if (alternate !== null && (typeof alternate !== 'string' || Buffer.byteLength(alternate) > 255))
    refuse('PRECONDITION_FAILED', 'alternate-exchange: must be the name of an exchange')
  return { type, durable, auto_delete: autoDelete, internal, alternate }
}
