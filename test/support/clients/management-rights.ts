/** Goes through every route and method of the management API as one kind of user, and fails for one that it lacks. */
import assert from 'node:assert/strict'
import { ROUTES } from '../../../src/amqp/listener/management/routes.ts'

/** @returns the status */
export type Ask = (method: string, path: string, body?: object) => Promise<number>

/** What a user may do in `/`. `topology` and `messages` are about the queue and the exchange `walk`. */
export type Ability = keyof typeof NEEDED

/** Of each request, the method and the path, as the routes have it. The first row that matches counts. */
const NEEDED = {
  users:
    /^(PUT|DELETE) vhosts\/\*$|^\w+ (users|permissions|topic-permissions|vhosts\/\*\/(?!connections|channels|deletion)|definitions$)/,
  administration:
    /^\w+ (vhosts\/\*|definitions\/\*|operator-policies\/\*\/\*)$|^DELETE connections\/username|^(PUT|DELETE) \w+-limits|deletion/,
  policies: /^\w+ policies\/\*\/\*$/,
  nodes: /^GET (nodes|healthchecks\/node\/\*)/,
  messages: /^POST \S+\/(publish|get)$/,
  topology: /^(PUT|POST|DELETE) (queues|exchanges|bindings)\//,
  opening: /^GET aliveness-test/,
  looking:
    /^DELETE connections|^\w+ (global-)?parameters|^GET (\w+-limits|extensions|queues|exchanges|bindings|connections|channels|consumers|vhosts|policies|operator-policies|whoami|cluster-name|federation-links|shovels|feature-flags|deprecated-features|overview|health)/,
}

export const MANAGER: Ability[] = ['looking', 'opening', 'topology', 'messages']
export const EVERYTHING = Object.keys(NEEDED) as Ability[]

const BODIES: Record<string, object> = {
  'PUT queues/*/*': { durable: true },
  'PUT exchanges/*/*': { type: 'direct' },
  'POST exchanges/*/*/publish': { routing_key: '', properties: {}, payload: '', payload_encoding: 'string' },
  'POST queues/*/*/get': { count: 1, ackmode: 'ack_requeue_true', encoding: 'auto' },
}
const BINDING = { routing_key: 'walk' }

/** @param operator it has all rights, and makes the objects for each request. */
export async function checkManagementRights(
  kind: string,
  ask: Ask,
  abilities: Ability[],
  operator: Ask,
): Promise<void> {
  for (const { pattern, routes } of ROUTES)
    for (const method of Object.keys(routes)) {
      const route = pattern.slice(2).join('/')
      const request = `${method} ${route}`
      const needed = EVERYTHING.find((one) => NEEDED[one].test(request)) ?? assert.fail(`unknown route ${request}`)
      const isForObjects = needed === 'topology' || needed === 'messages'
      if (isForObjects) {
        await operator('PUT', 'queues/%2F/walk', BODIES['PUT queues/*/*'])
        await operator('PUT', 'exchanges/%2F/walk', BODIES['PUT exchanges/*/*'])
        for (const to of 'qe') assert.equal(await operator('POST', `bindings/%2F/e/walk/${to}/walk`, BINDING), 201)
      }
      // A write that is allowed changes nothing but `walk`, because its body is a list, or its object is missing.
      const path = (/^(users|vhosts)/.test(route) ? route : route.replace('*', '%2F')).replaceAll('*', 'walk')
      // Any right is enough to declare what exists.
      if (isForObjects && method === 'PUT') await operator('DELETE', path)
      const body = isForObjects ? BODIES[request] : method === 'GET' ? undefined : [0]
      const status = await ask(method, path, body)
      const what = `${request} gives ${kind} ${status}`
      const isAllowed = status !== 401 && !(status === 400 && route.endsWith('/publish'))
      assert.equal(isAllowed, abilities.includes(needed), what)
      if (isForObjects && isAllowed) assert.ok(status < 300, what)
    }
  for (const objects of ['queues', 'exchanges']) await operator('DELETE', `${objects}/%2F/walk`)
}
