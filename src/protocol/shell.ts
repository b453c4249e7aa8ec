/** Quotes a text, if necessary, so that a person can paste it into a shell as one word. */
export const shellWord = (text: string): string =>
  /^[\p{L}\p{M}\p{N}_./:@+,-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
