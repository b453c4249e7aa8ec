/** Reads the header `Authorization` of HTTP's Basic authentication. @returns null if it names no user */
export function readBasic(authorization = ''): { user: string; password: string } | null {
  const text = Buffer.from(/^Basic +(\S+)$/i.exec(authorization)?.[1] ?? '', 'base64').toString()
  const colon = text.indexOf(':')
  return colon > 0 ? { user: text.slice(0, colon), password: text.slice(colon + 1) } : null
}

export const basicOf = ({ user, password }: { user: string; password: string }): string =>
  `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`
