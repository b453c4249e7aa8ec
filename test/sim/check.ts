import assert from 'node:assert/strict'
import { runOne } from '../../sim/run.ts'

/** Runs a seed. @throws with the command that runs it again, and the end of what happened, when a promise was broken */
export async function check(seed: number, profile: string): Promise<void> {
  const { failures, trace } = await runOne(seed, { profile })
  const again = `npm run sim -- --seed ${seed} --profile '${profile}'`
  assert.deepEqual(failures, [], `${again}\n${trace.slice(-40).join('\n')}`)
}
