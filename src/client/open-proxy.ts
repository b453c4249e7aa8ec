/**
 * The name of a private option of `connect`, for Compasso's own commands and console. If the option is true, the client
 * presents its key only to the brokers, and connects to the proxies (which deliver publications) without one. A cluster
 * with ACCESS=passwords needs that, because its proxies are open to everybody.
 */
export const OPEN_PROXY = Symbol('open proxy')
