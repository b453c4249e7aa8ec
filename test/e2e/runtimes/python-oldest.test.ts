/** The tests of clients/python on the oldest Python that it supports. */
import { testOnPython } from './python.ts'

testOnPython('oldest')
