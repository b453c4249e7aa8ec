/** Uses the routes of a cluster's Lab. */
import assert from 'node:assert/strict'
import type { LabState } from '../../../src/protocol/console/lab.ts'

type Cluster = { config: { httpPort: number } }

export const labUrl = (cluster: Cluster, path = ''): string => `http://127.0.0.1:${cluster.config.httpPort}/lab${path}`

export const postLab = (cluster: Cluster, path: string, body: object = {}, headers = {}): Promise<Response> =>
  fetch(labUrl(cluster, path), {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })

/** Without a path, it only reads the state. */
export async function useLab(cluster: Cluster, path?: string, body?: object): Promise<LabState> {
  const response = await (path === undefined ? fetch(labUrl(cluster)) : postLab(cluster, path, body))
  const text = await response.text()
  assert.equal(response.status, 200, text)
  return JSON.parse(text)
}
