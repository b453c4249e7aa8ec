/** The lessons about the one order that all servers share. */
import { randomInt } from 'node:crypto'
import type { Said } from '../../../protocol/console/lab.ts'
import { allHave, type Lesson, OTHER, stampOf, together, whoIsFirst } from './lesson.ts'

export const whoWasFirst: Lesson = async (lab, predict) => {
  const speakers = [() => lab.say('ana', 'Samba!'), () => lab.say('bento', 'Choro!')]
  if (randomInt(2) === 0) speakers.reverse()
  const lines = await lab.until('two servers to take one message each', async () => {
    const [one, other] = await together(speakers)
    const pair = [await lab.lineOf(one!), await lab.lineOf(other!)] as const
    return pair[0].server !== pair[1].server && pair
  })
  lab.observe({ type: 'stamps', stamps: lines.map(stampOf).sort((a, b) => a.user.localeCompare(b.user)) })

  await predict(['ana', 'bento', 'differs'])
  return whoIsFirst(await lab.showFiles(lines))
}

export const oneNameTwoOwners: Lesson = async (lab, predict) => {
  await predict(['both', 'one', 'neither'])
  const file = 'channels.jsonl'
  const channels = await lab.follow(file)
  const create = (user: string) => async (): Promise<Said> => ({
    user,
    text: lab.name,
    ...(await lab.call('channel', { channel: lab.name })),
  })
  const requests = await together([create('ana'), create('bento')])
  for (const request of requests) lab.observe({ type: 'created', ...request })
  await lab.settle()
  const copies = await channels()
  lab.observe({ type: 'files', file, copies, broken: [] })
  const winners = requests.filter(({ answer }) => answer === 'OK').length
  return allHave(copies, winners) ? ['neither', 'one', 'both'][winners]! : OTHER
}

export const lateListener: Lesson = async (lab, predict) => {
  const messages: Said[] = []
  const sing = async (notes: readonly string[]): Promise<void> => {
    for (const note of notes) {
      const said = await lab.say('ana', note)
      messages.push(said)
      lab.observe({ type: 'said', ...said })
    }
  }
  await sing(['do', 're', 'mi'])
  const { n } = await lab.lineOf(messages[0]!)

  await predict(['neither', 'position', 'both'])
  const listeners = { live: await lab.listen(), fromStart: await lab.listen(n - 1) }
  lab.observe({ type: 'joined' })
  await sing(['fa', 'sol'])
  await lab.until('the last message to be heard', async () => listeners.fromStart.at(-1)?.id === messages.at(-1)!.id)
  const written = (await lab.showFiles(messages))[0]!.lines.map(({ text }) => text).join()
  const live = listeners.live.map(({ message }) => message)
  const fromStart = listeners.fromStart.map(({ message }) => message)
  lab.observe({ type: 'heard', live, fromStart })
  if (fromStart.join() !== written) return live.join() === written ? OTHER : 'neither'
  return live.join() === written ? 'both' : 'position'
}
