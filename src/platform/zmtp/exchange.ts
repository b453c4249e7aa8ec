import type { Credentials } from '../keys/pair.ts'
import { KeyRefusal } from './handshake.ts'
import { dial } from './zmtp.ts'

/** A port, and the key for it if it needs one. */
export type Destination = { url: string; credentials?: Credentials | undefined }

/**
 * Sends one request over a connection of its own.
 * @returns the body of the reply; null if none came in time
 * @throws {KeyRefusal}
 */
export function exchange({ url, credentials }: Destination, body: Uint8Array, limitMs: number): Promise<Buffer | null> {
  return new Promise((resolve, reject) => {
    const finish = (frames: Buffer[] = []): void => {
      clearTimeout(timer)
      line.close()
      resolve(frames.at(-1) ?? null)
    }
    const line = dial(url, {
      credentials,
      heartbeats: false,
      onOpen: () => line.send([Buffer.alloc(0), body]),
      onMessage: finish,
      onRefused(why) {
        reject(new KeyRefusal(why))
        finish()
      },
    })
    const timer = setTimeout(finish, limitMs)
  })
}
