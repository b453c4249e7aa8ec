/** The lessons about what an OK is worth when servers fail. */
import { serverOf } from '../files.ts'
import { readStatus } from '../servers.ts'
import { allHave, healAndCompare, type Lesson, OTHER, together } from './lesson.ts'

/** A server needs a second to notice that it hears no majority. */
const NOTICE_MS = 1200
/** How long the client tries while there is no majority. */
const TRYING_MS = 3000
/**
 * A slow network keeps copies in their server for this long, which is more than a kill takes. Without it, the copies
 * would be on their way before the kill, whether the OK waits for them or not.
 */
const DELAY_MS = 100
/** How long to wait for a publication that has left its server together with the OK. */
const PUBLICATION_MS = 50

export const whatOkMeans: Lesson = async (lab, predict) => {
  lab.observe({ type: 'said', ...(await lab.say('bento', 'Olá!')) })

  await predict(['lost', 'waits', 'safe'])
  const heard = await lab.listen()
  const flushTrace = await lab.prepareFlush()
  await lab.break('delay', lab.servers, DELAY_MS)
  await lab.wait(DELAY_MS)
  const said = await lab.say('ana', 'Bravo!')
  // An OK does not say which server sent it. The publication does, and it leaves that server at the same moment.
  for (let waitedMs = 0; heard.length === 0 && waitedMs < PUBLICATION_MS; waitedMs++) await lab.wait(1)
  const server = heard[0] === undefined ? (await lab.lineOf(said)).server : serverOf(heard[0].origin)
  lab.observe({ type: 'said', ...said })
  await flushTrace(server)
  await lab.break('kill', [server])
  const survivors = (await lab.showFiles([said], [server])).filter((copy) => copy.server !== server)
  const line = survivors.flatMap(({ lines }) => lines)[0]
  if (line !== undefined) lab.observe({ type: 'score', n: line.n, byClocks: false })
  await lab.heal()
  lab.observe({ type: 'healed' })
  if (allHave(survivors, 1)) return 'safe'
  return allHave(await lab.showFiles([said]), 1) ? 'waits' : 'lost'
}

export const loseTheMajority: Lesson = async (lab, predict) => {
  await predict(['ok', 'refused', 'broken'])
  await lab.break('pause', lab.servers.slice(1))
  await lab.wait(NOTICE_MS)
  const said = await lab.say('ana', 'Solo!', { deadlineMs: TRYING_MS })
  lab.observe({ type: 'said', ...said })
  if (said.answer === 'OK') return 'ok'
  await lab.heal()
  lab.observe({ type: 'healed' })
  const again = await lab.say('ana', 'Solo!', { id: said.id })
  lab.observe({ type: 'repeated', ...again })
  if (again.answer !== 'OK') return 'broken'
  return allHave(await lab.showFiles([said]), 1) ? 'refused' : OTHER
}

export const askTwice: Lesson = async (lab, predict) => {
  const said = await lab.say('ana', 'Bis!')
  const { server } = await lab.lineOf(said)
  lab.observe({ type: 'said', ...said })

  await predict(['once', 'twice', 'error'])
  await lab.break('kill', [server])
  const again = await lab.say('ana', 'Bis!', { id: said.id })
  lab.observe({ type: 'repeated', ...again })
  const copies = await healAndCompare(lab, [said])
  if (again.answer !== 'OK') return 'error'
  if (allHave(copies, 2)) return 'twice'
  return allHave(copies, 1) ? 'once' : OTHER
}

export const splitTheBrain: Lesson = async (lab, predict) => {
  await predict(['split', 'stops', 'majority'])
  const alone = lab.servers.at(-1)!
  const { url } = (await lab.look([alone]))[0]!
  await lab.break('cut', [alone])
  // The broker deals requests out in turn, so both sides get some.
  const messages = await together(lab.servers.map((number) => () => lab.say('ana', `Coro ${number}`)))
  for (const said of messages) lab.observe({ type: 'said', ...said })
  const acknowledged = messages.filter(({ answer }) => answer === 'OK')
  if (acknowledged.length === 0) return 'stops'
  const unordered = (await readStatus(url))?.unordered ?? 0
  if (unordered > 0) lab.observe({ type: 'stranded', server: alone, events: unordered })
  const majority = (await lab.showFiles(acknowledged, [alone])).filter(({ server }) => server !== alone)
  const healed = await healAndCompare(lab, acknowledged)
  return allHave(majority, acknowledged.length) && allHave(healed, acknowledged.length) ? 'majority' : 'split'
}
