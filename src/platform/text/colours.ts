/** Whether standard output gets colours. pino-pretty knows it too, but takes as long to load as a whole command. */
import { isatty } from 'node:tty'

const { NO_COLOR, FORCE_COLOR, TERM } = process.env

export const isColorSupported: boolean =
  !NO_COLOR && (FORCE_COLOR === undefined ? isatty(1) && TERM !== 'dumb' : FORCE_COLOR !== '0')

/** For names: cyan, green, yellow, magenta and blue, normal and bright. Red is left out, because it marks errors. */
export const COLOURS = [36, 32, 33, 35, 34, 96, 92, 93, 95, 94]

/** @param code the colour's number in an ANSI sequence */
export const coloured = (text: string, code: number, isOn = isColorSupported): string =>
  isOn ? `\u001b[${code}m${text}\u001b[39m` : text
