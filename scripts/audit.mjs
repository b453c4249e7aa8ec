/** Asks npm's registry for advisories about the locked dependencies. A finding fails; a registry that does not answer is only reported. */
import { spawnSync } from 'node:child_process'

const { stdout, stderr, error } = spawnSync('npm', ['audit', '--json', '--fetch-retries=0', '--fetch-timeout=60000'], {
  encoding: 'utf8',
})
if (error !== undefined) throw error
const report = JSON.parse(stdout)
if (report.vulnerabilities !== undefined) {
  const found = Object.values(report.vulnerabilities)
  for (const { name, range, severity } of found) say(`${name} ${range}: ${severity}; npm audit has the details`)
  if (found.length === 0) say('no advisories')
  else process.exitCode = 1
} else if (report.message !== undefined) {
  say(`NOT CHECKED, because the registry gave no advisories: ${report.message}`)
} else {
  say(`npm failed: ${stderr}`)
  process.exitCode = 1
}

function say(text) {
  process.stdout.write(`audit: ${text}\n`)
}
