/** The numbers in a version of RabbitMQ or a tag of its image, such as `4.2` in `4.2-management`; undefined if none. */
export const readRabbitVersion = (text: string): string | undefined =>
  /^(\d(\.\d{1,3}){0,2})([-+~].*)?$/.exec(text)?.[1]

/** The newest minor version that Compasso knows of each major one. */
export const NEWEST_MINORS: Readonly<Record<string, number>> = { 3: 13, 4: 4 }

export const NEWEST_VERSION = `4.${NEWEST_MINORS[4]}`

/** A number that `version` leaves out counts as the newest. */
export function isAtLeast(version: string, least: readonly number[]): boolean {
  const differences = version.split('.').map((part, index) => Number(part) - (least[index] ?? 0))
  return (differences.find((one) => one !== 0) ?? 0) >= 0
}

/** Whether it may have features that Compasso neither honours nor refuses. */
export const isUnknownVersion = (version: string): boolean =>
  version !== '4' && isAtLeast(version, [4, NEWEST_MINORS[4]! + 1])
