/** The driver for etcd, through its JSON gateway. It only writes during a failover. */
import { textsOf } from '../../dist/bench/texts.js'
import { until } from '../../dist/bench/until.js'

const base64 = (text) => Buffer.from(text).toString('base64')

/** @type {import('../driver.ts').OpenDriver<{ urls: string[] }>} */
export async function open({ urls }, bytes) {
  const textOf = textsOf(bytes)
  const put = (url, i) => ask(url, 'kv/put', { key: base64('bench'), value: base64(textOf(i)) })
  const findLeader = async () => {
    // Every node must be able to write, so all three are members again.
    for (const url of urls) await put(url, 0)
    const all = await Promise.all(urls.map((url) => ask(url, 'maintenance/status', {})))
    return all.findIndex(({ header, leader }) => header.member_id === leader)
  }
  return {
    connect: async () => ({}),
    async connectWriter() {
      let leader = -1
      await until(async () => {
        leader = await findLeader().catch(() => -1)
        return leader !== -1
      }, 'etcd elected no leader')
      return { leader, write: (i) => put(urls[(leader + 1) % urls.length], i) }
    },
  }
}

async function ask(url, path, body) {
  const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`etcd answered ${response.status}: ${await response.text()}`)
  return response.json()
}
