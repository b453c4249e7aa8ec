/** Quotes a text, if necessary, so that a person can paste it into a shell as one word. */
export const shellWord = (text: string): string =>
  /^[\p{L}\p{M}\p{N}_./:@+,-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`

/** An option with its value, which must not pass for another option. */
export const shellOption = (option: string, value: string): string =>
  `${option}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`

/**
 * The names and options of a command that a person can paste. If a name begins with a dash, the options come first, and
 * `--` ends them.
 * @param options already quoted; empty ones are left out
 */
export function shellArguments(names: readonly string[], ...options: string[]): string {
  const words = names.map(shellWord)
  const hasDash = names.some((name) => name.startsWith('-'))
  return (hasDash ? [...options, '--', ...words] : [...words, ...options]).filter(Boolean).join(' ')
}
