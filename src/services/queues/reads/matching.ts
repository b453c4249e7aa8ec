/**
 * Text matching for two tools of operators. `contains` serves the search for jobs, and ignores case, accents and JSON
 * escapes. `patternOf` groups dead jobs by their errors, and replaces the parts that differ from job to job, such as
 * ids, by `#`. The texts come from clients, so everything here must take linear time.
 */

const COMBINING_MARKS = /\p{M}/gu
const ESCAPES = /(?:\\u[\da-fA-F]{4}|\\["\\/bfnrt]){1,1000}/g
const BYTES = /"\$bin":"([\w+/=]*)/g

/**
 * Removes differences of case and accents. Combining marks are also removed before `normalize`, because that takes
 * quadratic time on a long run of marks.
 */
export function fold(text: string): string {
  if (!/[^\n -~]/.test(text)) return text.toUpperCase()
  return text.replace(COMBINING_MARKS, '').normalize('NFD').replace(COMBINING_MARKS, '').toLowerCase().toUpperCase()
}

const unescaped = (json: string): string =>
  json.replace(ESCAPES, (escapes) => (escapes === '\\"' ? '"' : JSON.parse(`"${escapes}"`)))

/** Reads the bytes in a payload's JSON as UTF-8, so that the words in a binary body are found. */
export const withBytesAsText = (json: string): string =>
  json.replace(BYTES, (_, base64: string) => Buffer.from(base64, 'base64').toString())

/**
 * Whether the text contains the search, as it is or with its JSON escapes decoded.
 * @param folded the search, as `fold` returns it
 * @param depth how often to decode; an AMQP body is JSON within a JSON string, so its escapes are two deep
 */
export function contains(text: string, folded: string, depth = 2): boolean {
  if (fold(text).includes(folded)) return true
  // Most escapes are those of quotes, which matter only if the search has one.
  const escapes = folded.includes('"') ? /\\/ : /\\[^"]/
  return depth > 0 && escapes.test(text) && contains(unescaped(text), folded, depth - 1)
}

/**
 * Rules out many stored events at once. Their texts have one more level of JSON escapes, and any bytes (`$bin`) may
 * hide a match in base64.
 */
export const mayContain = (lines: string, folded: string): boolean =>
  lines.includes('$bin') || contains(lines, folded, 3)

const UUID = /\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b/gi
const MAIL_ADDRESS = /[\p{L}\d._+-]{1,64}@[\p{L}\d-]+(?:\.[\p{L}\d-]+)*/gu
/** The random part of an id such as `cus_NffrFeUfNV`. */
const ID_AFTER_PREFIX = /(?<=[a-z]_)(?=[a-z]*[A-Z])[A-Za-z]{10,}\b/g

const isId = (word: string): boolean => /\d|^[a-f]{6,}$/i.test(word) && !/(Error|Exception)$/.test(word)

const BEFORE_CODE =
  /\b(?:http(?: ?error|\/[\d.]{1,3})?|smtp|(?:status|exit|error|response|with)[ _]?code|status|errno|exit(?:ed with)?)["':= ]{1,4}/
/** Such as the 404 of `HTTP 404`, `status code 404` and `404 Client Error`. It names the cause, not the job. */
const STATUS_CODE = new RegExp(
  String.raw`\b(?=\d)((?<=${BEFORE_CODE.source})\d{1,3}(?![-.:,]?\w)|\d{3}(?= (?:client|server) error))`,
  'i',
)

/** An error with `#` in place of its numbers, ids and mail addresses. Status and exit codes stay. */
export const patternOf = (error: string): string =>
  (error.includes('@') ? error.replace(MAIL_ADDRESS, '#') : error)
    .split(STATUS_CODE)
    // `split` puts the captured status codes at the odd indexes.
    .map((part, index) => (index % 2 === 1 ? part : withoutIds(part)))
    .join('')

const withoutIds = (text: string): string =>
  text
    .replace(UUID, '#')
    .replace(ID_AFTER_PREFIX, '#')
    .replace(/[A-Za-z\d]+/g, (word) => (isId(word) ? '#' : word))
    .replace(/(?:\B-)?#(?:(?:[-.,:_+]|, )?#)*/g, '#')
