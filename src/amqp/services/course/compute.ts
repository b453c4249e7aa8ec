/**
 * The actions of the old RPC services.
 *
 * `NaN`, `Infinity`, and requests that crashed an old service get an error. A mean's last digits may differ from the
 * old service's if the sum exceeds 2^53.
 */
import { type, version } from 'node:os'
import { type Action, BAD_NAME, orNull, Refused } from './action.ts'
import { parseNumber, typeName } from './python.ts'
import { NAMES, PEOPLE } from './samples.ts'

export const sum: Action = async (body, { call }) => {
  if (body.a === undefined || body.b === undefined) throw new Refused("chaves 'a' e 'b' são obrigatórias")
  const [a, b] = [readNumber(body.a), readNumber(body.b)]
  const isWhole = typeof a === 'bigint' && typeof b === 'bigint'
  // The service adds floating-point numbers, which would lose digits of these.
  if (isWhole && ![a, b, a + b].map(Number).every(Number.isSafeInteger)) return a + b
  const { result } = await call('sum', { a: Number(a), b: Number(b) })
  return isWhole ? BigInt(result) : result
}

function readNumber(value: unknown): bigint | number {
  if (typeof value === 'bigint' || typeof value === 'number') return value
  if (typeof value === 'boolean') return BigInt(value)
  if (typeof value !== 'string') throw new Refused('entrada inválida: valor não numérico')
  const text = value.trim().replace(/^\+/, '')
  if (/^[\d.e+-]+$/i.test(text) && !Number.isNaN(Number(text))) return parseNumber(text)
  throw new Refused(`entrada inválida: could not convert string to float: '${value}'`)
}

export const mean: Action = async ({ valores }, { call }) => {
  if (!Array.isArray(valores) || valores.length === 0) throw new Refused('lista vazia ou inválida')
  const wrong = valores.findIndex((value) => typeof value === 'string' || typeof value === 'object')
  if (wrong !== -1) {
    const sumType = valores.slice(0, wrong).some((value) => typeof value === 'number') ? 'float' : 'int'
    throw new Refused(`unsupported operand type(s) for +: '${sumType}' and '${typeName(valores[wrong])}'`)
  }
  return (await call('mean', { values: valores.map(Number) })).result
}

/** The newer services wrap a number in an object. */
export const asResult =
  (action: Action): Action =>
  async (body, context) => ({ result: await action(body, context) })

export const findByName: Action = async ({ nome }, { call }) => {
  if (typeof nome !== 'string') throw new Refused("chave 'nome' é obrigatória e deve ser um texto")
  const sample = PEOPLE.get(nome.toLowerCase())
  if (sample !== undefined) return sample
  const found = await orNull(call('search', { name: nome }), 'not_found', ...BAD_NAME)
  return found === null ? 'não encontrado' : { idade: BigInt(found.age), cidade: found.city }
}

export const findById: Action = ({ id }) => ({ resultado: NAMES[Number(id) - 1] ?? 'Não encontrado' })

/** Describes the machine that consumes the queue, as the old service did. */
export const describeSystem: Action = () => ({ so: type(), versao: version() })
