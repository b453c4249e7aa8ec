/** The texts of messages. They have accents, quotes and line breaks, which cost more to encode than letters. */

const SAMPLE = 'Olá, João! Você já ouviu "Carinhoso" hoje?\nA gravação é de 1937, e o coração bate feliz.\n'

/** Makes texts that have exactly `bytes` bytes of UTF-8, begin with their number, and so are all different. */
export function textsOf(bytes: number): (i: number) => string {
  /** What follows the number, by the number's length. */
  const rests: string[] = []
  return (i) => {
    const number = `${i} `
    rests[number.length] ??= fill(bytes - number.length)
    return number + rests[number.length]
  }
}

/** Repeats the sample. If the end divides a character, its first byte becomes a full stop. */
const fill = (bytes: number): string =>
  Buffer.alloc(bytes, SAMPLE)
    .toString()
    .replace(/\uFFFD$/, '.')
