/** The console: the header, and the page that the address names. */

import { effect } from '@preact/signals'
import { render } from 'preact'
import { Countdown } from './course/faults.tsx'
import { acceptDroppedFiles } from './course/recording.ts'
import { lab } from './course/state.ts'
import { Strip } from './course/strip.tsx'
import { escapeAllTexts } from './escaping.ts'
import { later } from './later.tsx'
import { startLive } from './live.ts'
import { Now } from './now/now.tsx'
import { linkTo, route } from './route.ts'
import { isOnManagementPort, Login, SessionButton, showsLogin, watchSession } from './session.tsx'
import { language, switchTheme, theme } from './settings.ts'
import { DiskNotice } from './storage/disk-notice.tsx'
import { Differences, Verdict } from './verdict.tsx'
import { locale, t } from './words.ts'

const Messages = later(async () => (await import('./messages/messages.tsx')).Messages)
const Queues = later(async () => (await import('./queues/queues.tsx')).Queues)
const Amqp = later(async () => (await import('./queues/amqp/amqp.tsx')).Amqp)
const Storage = later(async () => (await import('./storage/storage.tsx')).Storage)
const Servers = later(async () => (await import('./servers/servers.tsx')).Servers)
const Clocks = later(async () => (await import('./clocks/clocks.tsx')).Clocks)
const History = later(async () => (await import('./history/history.tsx')).History)
const Lab = later(async () => (await import('./course/lab.tsx')).Lab)

const PAGES = [
  { name: 'now', title: () => t('Now', 'Agora'), Page: () => <Now Strip={Strip} hasLab={lab.value !== null} /> },
  { name: 'messages', title: () => t('Messages', 'Mensagens'), Page: Messages },
  { name: 'queues', title: () => t('Queues', 'Filas'), Page: Queues },
  { name: 'amqp', title: () => 'AMQP', Page: Amqp },
  { name: 'storage', title: () => t('Storage', 'Armazenamento'), Page: Storage },
  { name: 'servers', title: () => t('Servers', 'Servidores'), Page: Servers },
  { name: 'clocks', title: () => t('Clocks', 'Relógios'), Page: Clocks },
  { name: 'history', title: () => t('History', 'Histórico'), Page: History },
  { name: 'lab', title: () => t('Lab', 'Lab'), Page: Lab },
]

const pageNamed = (wanted: string | undefined) => PAGES.find(({ name }) => name === wanted)
const currentPage = () => pageNamed(route.value[0]) ?? pageNamed(isOnManagementPort() ? 'queues' : 'now')!

function Console() {
  const current = currentPage()
  return (
    <>
      <header class="top">
        <a class="brand" href={linkTo('now')}>
          Compasso
        </a>
        <nav aria-label={t('Pages', 'Páginas')}>
          {PAGES.map(({ name, title }) => (
            <a
              key={name}
              href={linkTo(name)}
              aria-current={name === current.name && !showsLogin() ? 'page' : undefined}
            >
              {title()}
            </a>
          ))}
        </nav>
        {!showsLogin() && <Verdict />}
        <Settings />
      </header>
      <main>
        <Differences />
        <DiskNotice />
        {showsLogin() ? <Login /> : <current.Page />}
      </main>
      <Countdown />
    </>
  )
}

function Settings() {
  const isDark = theme.value === 'dark'
  const switchLanguage = (): void => {
    language.value = t('pt', 'en')
  }
  return (
    <div class="settings">
      <SessionButton />
      <button type="button" class="quiet" lang={t('pt-BR', 'en')} onClick={switchLanguage}>
        {t('Português', 'English')}
      </button>
      <button
        type="button"
        class="quiet"
        aria-pressed={isDark}
        aria-label={t('Dark theme', 'Tema escuro')}
        onClick={switchTheme}
      >
        ◐
      </button>
    </div>
  )
}

/** The first click may bring another button under the pointer, such as the one that confirms a loss. */
function keepDoubleClicksOnOneButton(): void {
  let first: { button: Element | null; label: string | undefined } | undefined
  const check = (event: MouseEvent): void => {
    const button = (event.target as Element).closest('button, a')
    if (event.detail <= 1) first = { button, label: button?.textContent }
    else if (button !== null && (button !== first?.button || button.textContent !== first.label)) {
      event.preventDefault()
      event.stopPropagation()
    }
  }
  addEventListener('click', check, { capture: true })
}

effect(() => {
  document.documentElement.lang = locale()
  document.documentElement.dataset.theme = theme.value
  document.title = `${currentPage().title()} · Compasso`
})
startLive()
void watchSession()
acceptDroppedFiles()
escapeAllTexts()
keepDoubleClicksOnOneButton()
render(<Console />, document.body)
document.getElementById('loading')?.remove()
