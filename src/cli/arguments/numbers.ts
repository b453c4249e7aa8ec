/** Parsers for options that take a number within a range. */
import { InvalidArgumentError } from 'commander'
import { type Refuse, readDuration } from './units.ts'

type Read = (text: string) => number

/** @returns a parser for a duration, which gives seconds. They are also the unit of a bare number. */
export const secondsBetween =
  (least: number, most: number): Read =>
  (text) => {
    const form = `it must be a number of seconds from ${least} to ${most}, or as long with a unit, such as 5m`
    const refuse: Refuse = (why = form) => new InvalidArgumentError(`${why}.`)
    const seconds = readDuration(text, refuse, 's') / 1000
    if (seconds >= least && seconds <= most) return seconds
    throw refuse()
  }

/** @returns a parser for a whole number, 0 or more */
export const wholeBetween =
  (least: number, most: number): Read =>
  (text) => {
    const number = Number(text)
    if (/^\d{1,15}$/.test(text) && number >= least && number <= most) return number
    throw new InvalidArgumentError(`it must be a whole number from ${least} to ${most}.`)
  }

/** The interval of `--watch`. */
export const readInterval = secondsBetween(0.1, 3600)
