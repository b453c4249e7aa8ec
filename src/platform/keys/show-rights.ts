import { shellOption } from '../../protocol/display/shell.ts'
import { RIGHTS, type Rights } from '../../protocol/rights.ts'

/** What a key has. Limited rights are options, which a person can paste into `keys set`. */
export function showRights(rights: Rights | undefined): string {
  if (rights === undefined) return 'all rights'
  const options = RIGHTS.flatMap((right) => rights[right].map((pattern) => shellOption(`--${right}`, pattern)))
  return options.length === 0 ? 'no rights' : `only ${options.join(' ')}`
}
