/** Small parts that several pages share. */
import type { ComponentChildren } from 'preact'
import { commandName } from './installation.ts'
import { t } from './words.ts'

type SearchProps = { label: string; value: string; onInput(value: string): void; placeholder?: string }

export function Search({ label, value, onInput, placeholder = label }: SearchProps) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={placeholder}
      value={value}
      onInput={(event) => onInput(event.currentTarget.value)}
    />
  )
}

export type Fact = [title: string, value: ComponentChildren]

export function Facts({ facts, look }: { facts: Fact[]; look?: string }) {
  return (
    <dl class={look}>
      {facts.map(([title, value]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

/** What a page shows while its feature is unused: an explanation, commands to try, and the manual's page. */
export function FirstSteps({ text, commands, manual }: { text: string; commands: string[]; manual: string }) {
  return (
    <>
      <p class="lead">{text}</p>
      <pre class="card">{commands.map((command) => `${commandName} ${command}`).join('\n')}</pre>
      <p class="lead">
        {t('Read more in', 'Leia mais em')} <code>{manual}</code>.
      </p>
    </>
  )
}

/** A job's `meta`, on a line of its own below the payload. */
export function Meta({ json }: { json: string }) {
  return (
    <small class="job-meta faint">
      meta <code>{json}</code>
    </small>
  )
}
