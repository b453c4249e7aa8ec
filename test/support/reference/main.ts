/** `npm run docs`: writes the generated pages. */
import { writeFileSync } from 'node:fs'
import { fileOf, PAGES } from './pages.ts'

for (const [name, render] of Object.entries(PAGES)) {
  writeFileSync(fileOf(name), await render())
  console.log(`wrote docs/reference/${name}.md`)
}
