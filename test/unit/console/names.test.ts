import assert from 'node:assert/strict'
import { test } from 'node:test'
import { followNames, MAX_NAMES } from '../../../src/console/page/messages/names.ts'

function createList(count: number, limit: number) {
  const list = { all: Array.from({ length: count }, (_, index) => `name-${index}`), stale: false, asked: 0 }
  const read = followNames(async (after) => {
    list.asked++
    const from = after === null ? 0 : list.all.indexOf(after) + 1
    if (after !== null && from === 0) return null
    const names = list.all.slice(from, from + limit)
    return { names, next: from + limit < list.all.length ? names.at(-1)! : null, stale: list.stale }
  })
  return { list, read }
}

test('the page reads all pages of names once, and then only the last one', async () => {
  const { list, read } = createList(25, 10)
  assert.deepEqual(await read(), { names: list.all, isCut: false, stale: false })
  list.all.push('new')
  list.stale = true
  assert.deepEqual(await read(), { names: list.all, isCut: false, stale: true })
  assert.equal(list.asked, 4)
})

test('the page reloads all names if the cluster has lost them', async () => {
  const { list, read } = createList(25, 10)
  await read()
  list.all = ['only']
  assert.deepEqual((await read()).names, ['only'])
})

test('the page knows when there are more names than it keeps', async () => {
  const { names, isCut } = await createList(MAX_NAMES + 1, MAX_NAMES / 2).read()
  assert.deepEqual([names.length, isCut], [MAX_NAMES, true])
})
