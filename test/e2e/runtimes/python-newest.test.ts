/** The tests of clients/python on the newest Python. */
import { testOnPython } from './python.ts'

testOnPython('newest')
