/** The simulated proxy with one subscriber; it records which publications were heard. */
import { operationOf } from '../weather/keys.ts'
import { carry } from '../weather/network.ts'
import { note, type World } from '../world.ts'
import type { SimProxy } from './types.ts'

export function createProxy(world: World): SimProxy {
  const heard = new Set<string>()
  let up = true
  return {
    heard,
    publish(server, id) {
      carry(world, server.name, 'proxy', 'topic', () => {
        if (up) carry(world, 'proxy', 'reader', 'topic', () => heard.add(operationOf(id)))
      })
    },
    start() {
      up = true
    },
    kill() {
      up = false
      note(world, 'proxy', 'is killed')
    },
  }
}
