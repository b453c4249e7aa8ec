/**
 * The open sockets and monitors of a thread other than the main one. If such a thread ends while one of them waits for
 * a message, zeromq.js aborts the whole process.
 */
type Closable = { readonly closed: boolean; close(): void }

let open: Set<Closable> | null = null

/** Call this before the thread makes a socket. @returns a function that closes all */
export function trackSockets(): () => void {
  const all = new Set<Closable>()
  open = all
  return () => {
    for (const one of all) if (!one.closed) one.close()
  }
}

export function noteOpen(socket: Closable): void {
  if (open === null) return
  for (const one of open) if (one.closed) open.delete(one)
  open.add(socket)
}
