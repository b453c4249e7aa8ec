import { RIGHTS, type Rights } from '../../protocol/rights.ts'
import { shellWord } from '../text/shell.ts'

/** The rights as options, which a person can paste into `keys set`. */
export const showRights = (rights: Rights): string =>
  RIGHTS.flatMap((right) => rights[right].map((pattern) => `--${right} ${shellWord(pattern)}`)).join(' ')
