/** The tests of clients/python on the oldest Python that it supports. */
import { ALL_FILES, testOnPython } from './python.ts'

testOnPython('oldest', ALL_FILES)
