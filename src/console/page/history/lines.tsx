/** The last lines of the public files up to a position, as sentences, newest first. */
import type { PastLine } from '../../../protocol/console/past.ts'
import { linkTo } from '../route.ts'
import { number, t } from '../words.ts'

export function Lines({ lines }: { lines: PastLine[] }) {
  return (
    <section>
      <h2>{t('The last lines', 'As últimas linhas')}</h2>
      {lines.length === 0 && <p class="faint">{t('The files are empty.', 'Os arquivos estão vazios.')}</p>}
      <ol class="past-lines">
        {lines.toReversed().map((line) => (
          <li key={line.n}>
            <a class="number" href={linkTo('history', line.n)}>
              {number(line.n)}
            </a>
            <span>
              {sentenceOf(line)}{' '}
              {line.payload !== undefined ? (
                <code>{line.payload}</code>
              ) : (
                line.message !== undefined && <q>{line.message}</q>
              )}
            </span>
            <code class="faint">{line.log}.jsonl</code>
          </li>
        ))}
      </ol>
    </section>
  )
}

function sentenceOf({ log, user, channel, src, dst, operation, name, title, skipped }: PastLine): string {
  switch (log === 'playlists' ? `playlist ${operation}` : log) {
    case 'logins':
      return t(`${user} logs in`, `${user} entra`)
    case 'channels':
      return t(`#${channel} is created`, `#${channel} é criado`)
    case 'publications':
      if (user === '') return t(`a message in #${channel}`, `uma mensagem em #${channel}`)
      return t(`${user} in #${channel}`, `${user} em #${channel}`)
    case 'messages':
      return t(`${src} writes privately to ${dst}`, `${src} escreve em particular para ${dst}`)
    case 'plays':
      return t(`${user} plays ${title}`, `${user} ouve ${title}`)
    case 'profiles':
      return t(`${user} updates their profile`, `${user} atualiza o perfil`)
    case 'playlist create':
      return t(`${user} creates the playlist ${name}`, `${user} cria a playlist ${name}`)
    case 'playlist delete':
      return t(`${user} deletes the playlist ${name}`, `${user} apaga a playlist ${name}`)
    case 'playlist add':
      return t(`${user} adds ${title} to ${name}`, `${user} põe ${title} em ${name}`)
    case 'playlist remove':
      return t(`${user} removes ${title} from ${name}`, `${user} tira ${title} de ${name}`)
    case 'skipped':
      return t(`a request without effect (${skipped})`, `um pedido sem efeito (${skipped})`)
    default:
      return t('an event of a plug-in', 'um evento de um plug-in')
  }
}
