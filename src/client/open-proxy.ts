/** As an option of `connect`: whether the key is only for the brokers, as with ACCESS=passwords. This is not public. */
export const OPEN_PROXY = Symbol('open proxy')
