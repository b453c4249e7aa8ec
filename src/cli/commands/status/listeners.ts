/** Says which AMQP listener is active, and what the others do. */
import { escapeControls } from '../../../platform/text/controls.ts'
import type { FoundListener } from '../../cluster/listeners.ts'

const STATES: Readonly<Record<FoundListener['state'], string>> = {
  active: 'is active',
  standby: 'stands by',
  waiting: 'takes no new clients',
  unreachable: 'was active last, and does not answer',
}

export const describeListener = ({ name, address, state, why }: FoundListener): string =>
  `${name} at ${address} ${STATES[state]}${why === undefined ? '' : `: ${why}`}`

/** A line for each listener. */
export const describeListeners = (all: readonly FoundListener[] = []): string[] =>
  all.map((one) => escapeControls(`listener: ${describeListener(one)}`))
