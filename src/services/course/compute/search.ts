import { z } from 'zod'
import { quote, refuse } from '../../../protocol/errors.ts'
import { NOTHING, statelessService } from '../../define.ts'
import { alsoNamed, name } from '../../schema.ts'
import { wordsOf } from '../../words.ts'
import { PEOPLE, type Person } from './people.ts'

const TABLE = PEOPLE.map((person) => ({ person, words: wordsOf(person.name) }))

/**
 * Finds a person by name. Clients of the older RabbitMQ project call it `busca`, with `nome`, and read the Portuguese
 * fields.
 *
 * @contract search
 * The people are fictional. The reply has the first person whose name has all the words, or is `not_found`.
 */
export const search = statelessService({
  name: 'search',
  summary: 'Finds a person by one or more words of the name, ignoring case and accents.',
  schema: alsoNamed(z.object({ name: name('name', 'one or more words of the name') }), { nome: 'name' }),
  needs: NOTHING,
  answer({ name }) {
    const wanted = wordsOf(name)
    const found = TABLE.find(({ words }) => wanted.length > 0 && wanted.every((word) => words.includes(word)))
    if (found === undefined) return { refusal: refuse('not_found', `there is nobody called ${quote(name)}`) }
    return { data: { status: 'sucesso', ...found.person, ...inPortuguese(found.person) } }
  },
})

const inPortuguese = ({ name, age, city, instrument }: Person) => ({
  nome: name,
  idade: age,
  cidade: city,
  instrumento: instrument,
})
