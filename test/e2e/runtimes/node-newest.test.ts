/** The tests of the TypeScript library on the newest Node that it supports. */
import { testOnNode } from './node.ts'

testOnNode('newest')
