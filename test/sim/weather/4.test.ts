import { testWeathersOf } from './seeds.ts'

testWeathersOf(import.meta.filename)
