/** An operator makes and deletes users, virtual hosts, routes and policies in a running broker (D41 to D46). */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Program } from '../../stage.ts'
import { Operator } from './operator.ts'
import { changeFile, checkSeals, loseSettings, REST_MS } from './restarts.ts'
import { OFFICE, policy, type Story, tenant, user } from './stories.ts'
import { deleteBehindListener, interruptDeletion } from './takeovers.ts'

export const provisioning: Program = async (stage) => {
  const operator = new Operator(stage)
  stage.favoured.push('listener is killed before a write', 'listener is paused', 'link to a listener stalls')
  const work = provision(operator)
  const epilogue = async (): Promise<void> => {
    await work
    await sleep(REST_MS)
    await operator.claims.checkAll()
    await checkSeals(operator)
    await deleteBehindListener(operator)
    await interruptDeletion(operator)
    await loseSettings(operator)
    await operator.claims.checkAll()
    await changeFile(operator)
  }
  // It deletes `guest`, so it must come after the epilogues of all other programs.
  stage.epilogues.push(async () => void stage.epilogues.push(epilogue))
}

async function provision(operator: Operator): Promise<void> {
  const { stage, claims } = operator
  await operator.addVhost(OFFICE)
  await operator.write(OFFICE, 'PUT', `queues/${OFFICE}/vault`, { durable: true })
  const repeat = async (story: Story, prefix: string): Promise<void> => {
    for (let count = 1; count === 1 || stage.isBusy; await sleep(stage.random.between(1, 1000)))
      await story(operator, `${prefix}${count++}`)
  }
  const audit = async (): Promise<void> => {
    for (; stage.isBusy; await sleep(stage.random.between(1, 300))) void claims.checkAny(stage.random)
  }
  await Promise.all([
    repeat(user, 'ana'),
    repeat(user, 'rui'),
    repeat(tenant, 'shop'),
    repeat(policy, 'plant'),
    audit(),
  ])
}
