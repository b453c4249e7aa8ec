/** The addresses that this thread must not dial although its files name them: the original may run there (J9). */

let readFormer = (): string[] => []

/** @param read gives each as `host:port`, or as a host with all its ports */
export function avoidAddresses(read: () => string[]): void {
  readFormer = read
}

/** @param address `host:port`, perhaps after `tcp://` */
export function isFormerAddress(address: string): boolean {
  const bare = address.toLowerCase().replace('tcp://', '')
  return readFormer().some((former) => bare === former || bare.startsWith(`${former}:`))
}
