/** The work of `compasso verify` on a backup. */
import { checkBackup } from '../../../backup/check.ts'
import { openBackup } from '../../../backup/format.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { print, printJson } from '../../terminal/output.ts'
import { describeBackup, summaryOf, withProgress } from './report.ts'

/** @throws {StartError} if it is damaged or incomplete */
export async function verifyBackup(folder: string, json: boolean): Promise<void> {
  const backup = await openBackup(folder)
  await withProgress((stage) => checkBackup(backup, stage))
  if (json) printJson(summaryOf(backup))
  else print(escapeControls(`The backup in ${folder} is whole: ${describeBackup(backup)}.`))
}
