/** The tests of clients/python on the newest Python, except those that the core runs. */
import { ALL_FILES, PARKING_FILE, testOnPython } from './python.ts'

testOnPython(
  'newest',
  ALL_FILES.filter((file) => file !== PARKING_FILE),
)
