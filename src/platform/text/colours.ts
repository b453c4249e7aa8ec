/** Whether standard output gets colours. pino-pretty knows it too, but takes as long to load as a whole command. */
import { isatty } from 'node:tty'

const { NO_COLOR, FORCE_COLOR, TERM } = process.env

export const isColorSupported: boolean =
  !NO_COLOR && (FORCE_COLOR === undefined ? isatty(1) && TERM !== 'dumb' : FORCE_COLOR !== '0')
