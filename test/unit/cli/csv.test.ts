/** The rows of an export as CSV. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { csvRow } from '../../../src/platform/text/csv.ts'

test('a CSV row quotes only the cells that need it', () => {
  assert.equal(csvRow(['a', 1, null, undefined, true]), 'a,1,,,true\r\n')
  assert.equal(csvRow(['say "hi"', 'a,b', 'two\nlines', 'a\r\nb']), '"say ""hi""","a,b","two\nlines","a\r\nb"\r\n')
  assert.equal(csvRow([{ a: [1] }, [1, 2]]), '"{""a"":[1]}","[1,2]"\r\n')
})

test('CSV escapes formulas and control characters, and leaves numbers unchanged', () => {
  assert.equal(csvRow([-1, +2, 'a=b', 'a - b', "it's"]), "-1,2,a=b,a - b,it's\r\n")
  assert.equal(csvRow(['=1+1', '+1', '-1', '@SUM(A1)', ' =1', '＝1']), "'=1+1,'+1,'-1,'@SUM(A1),' =1,'＝1\r\n")
  assert.equal(csvRow(['=HYPERLINK("http://x","y")']), `"'=HYPERLINK(""http://x"",""y"")"\r\n`)
  assert.equal(csvRow(['\t=1', '\r\n=1', '\r=1']), `"'\t'=1","'\r\n'=1",\\u000d=1\r\n`)
  assert.equal(csvRow(['\u001b[2J\u009b\u202e', ['\u009b']]), '\\u001b[2J\\u009b\\u202e,"[""\\u009b""]"\r\n')
})
