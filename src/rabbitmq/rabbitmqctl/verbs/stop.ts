/** Many scripts provision a detached node, stop it, and then start it in the foreground. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError, EXIT } from '../call.ts'
import type { Verb, VerbCall } from './verb.ts'

const POLL_MS = 50

export const STOP_VERBS: Readonly<Record<string, Verb>> = {
  stop: { operands: [0, 1], banner: ({ node }) => `Stopping and halting node ${node} ...`, run: stop },
  shutdown: { banner: ({ node, pid }) => `Shutting down RabbitMQ node ${node} running at PID ${pid}`, run: stop },
}

/** A detached node may stay a zombie, because a container's first process need not reap it. */
function isRunning(pid: number): boolean {
  try {
    return !/\) Z [^)]*$/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

async function stop({ pid }: VerbCall): Promise<undefined> {
  try {
    process.kill(pid, 'SIGTERM')
  } catch (error) {
    throw new CommandError(EXIT.noPermission, `cannot stop the process ${pid}: ${(error as Error).message}`)
  }
  while (isRunning(pid)) await sleep(POLL_MS)
}
