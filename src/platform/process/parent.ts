/**
 * Calls the listener when the process that started this one is gone, or at once if it ended while this one was loading.
 * Does nothing in a process that was started without an IPC channel.
 */
export function onParentGone(listener: () => void): void {
  if (process.send === undefined) return
  if (process.connected) process.once('disconnect', listener)
  else listener()
}
