import { dial } from './zmtp.ts'

/** Sends one request over a connection of its own. @returns the body of the reply; null if none came in time */
export function exchange(url: string, body: Uint8Array, limitMs: number): Promise<Buffer | null> {
  return new Promise((resolve) => {
    const finish = (frames: Buffer[] = []): void => {
      clearTimeout(timer)
      line.close()
      resolve(frames.at(-1) ?? null)
    }
    const line = dial(url, { heartbeats: false, onOpen: () => line.send([Buffer.alloc(0), body]), onMessage: finish })
    const timer = setTimeout(finish, limitMs)
  })
}
