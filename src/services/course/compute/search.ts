/**
 * The service `search`, which finds a person by name in a fixed list of fictional people. It is one of the course's
 * examples of RPC, and needs no state, so any server answers it at once.
 */
import { z } from 'zod'
import { quote, refuse } from '../../../protocol/errors.ts'
import { NOTHING, statelessService } from '../../define.ts'
import { alsoNamed, name } from '../../schema.ts'
import { wordsOf } from '../words.ts'
import { PEOPLE, type Person } from './people.ts'

const PEOPLE_WITH_WORDS = PEOPLE.map((person) => ({ person, words: wordsOf(person.name) }))

/**
 * Clients of the older RabbitMQ project call it `busca`, send `nome`, and read the Portuguese fields.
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
    const found = PEOPLE_WITH_WORDS.find(
      ({ words }) => wanted.length > 0 && wanted.every((word) => words.includes(word)),
    )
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
