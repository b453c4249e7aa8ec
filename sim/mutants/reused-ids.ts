/** Mutants of R11: an answer is that of its own request, whoever else has used its id. */
import type { Mutant } from './mutant.ts'

const mutant = (name: string, file: string, find: string, replace: string, profile = 'late copies'): Mutant => ({
  name: `R11: ${name}`,
  file: `core/${file}.js`,
  find,
  replace,
  profile: `${profile}, rivals`,
  seeds: 60,
})

export const REUSED_ID_MUTANTS: readonly Mutant[] = [
  mutant(
    'the window knows only the id',
    'writes/window',
    'isSameRequest(window.fingerprints[slot], fingerprint)',
    'true',
  ),
  mutant('a request joins its rival', 'writes/requests', '!isSameRequest(waiter.fingerprint, fingerprint)', 'false'),
  mutant('a confirmed publication is a duplicate', 'writes/ordering', 'isAnsweredEarly(event.fingerprint)', 'false'),
  mutant('a publication is refused too soon', 'writes/answers', 'isAnsweredEarly(waiter.fingerprint)', 'false'),
  mutant("a list counts by its rival's success", 'writes/chains', 'wordAt(id, 9), fingerprint)', 'wordAt(id, 9))'),
  mutant('a restart forgets the fingerprints', 'restart/remember', ', lastHead.fingerprint)', ')', 'checkpoints'),
]
