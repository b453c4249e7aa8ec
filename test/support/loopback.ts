import { createServer } from 'node:net'

/** Why a test cannot use addresses such as 127.0.0.2, or false. Linux has all of them, and macOS only 127.0.0.1. */
export const hasOneLoopback: string | false = await new Promise((resolve) => {
  const server = createServer().on('error', () => resolve('this system has no loopback address but 127.0.0.1'))
  server.listen(0, '127.0.0.2', () => server.close(() => resolve(false)))
})
