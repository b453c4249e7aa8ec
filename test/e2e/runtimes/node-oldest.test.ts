/** The tests of the TypeScript library on the oldest Node that it supports. */
import { testOnNode } from './node.ts'

testOnNode('oldest')
