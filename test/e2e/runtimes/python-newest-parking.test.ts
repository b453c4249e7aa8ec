/** Parking on the newest Python, whose internals are the most likely to differ. */
import { PARKING_FILE, testOnPython } from './python.ts'

testOnPython('newest', [PARKING_FILE])
