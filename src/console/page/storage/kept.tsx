/** What each channel and each file holds, and its policy. */
import { useState } from 'preact/hooks'
import { keeperOf } from '../../../protocol/display/files.ts'
import type { ChannelReport, FileReport, Oldest, StorageReport } from '../../../protocol/storage-tools.ts'
import { Search } from '../parts.tsx'
import { shownName, withoutHash } from '../queue-names.ts'
import { linkTo } from '../route.ts'
import { bytes, whole } from '../servers/words.ts'
import { Table } from '../table.tsx'
import { number, t, timeOf } from '../words.ts'
import { policyNamed } from './words.ts'

const MAX_ROWS = 50
/** A shorter list needs no search. */
const SEARCHED_FROM = 10

const oldestOf = ({ oldest }: { oldest: Oldest | null }): string => (oldest === null ? '–' : timeOf(oldest.time))

export function Channels({ report: { channels, moreChannels, surveyed } }: { report: StorageReport }) {
  const [search, setSearch] = useState('')
  const found = channels.filter(({ channel }) => channel.toLowerCase().includes(withoutHash(search).toLowerCase()))
  // A channel that is held back must not hide behind the last row.
  const shown = found.toSorted((a, b) => Number(b.heldBy !== null) - Number(a.heldBy !== null)).slice(0, MAX_ROWS)
  const all = channels.length + moreChannels
  const counted = (count: number): number | null => (surveyed === null ? null : count)
  return (
    <section class="storage-channels">
      <h2>{t('Channels', 'Canais')}</h2>
      {(channels.length >= SEARCHED_FROM || search !== '') && (
        <Search label={t('Find a channel', 'Buscar um canal')} value={search} onInput={setSearch} />
      )}
      {shown.length > 0 && (
        <Table<ChannelReport>
          items={shown}
          keyOf={({ channel }) => channel}
          name={{
            title: t('channel', 'canal'),
            show: ({ channel }) => <a href={linkTo('messages', 'channel', channel)}>{shownName(channel)}</a>,
          }}
          numbers={[
            { title: t('size', 'tamanho'), show: (one) => bytes(counted(one.bytes)) },
            { title: t('messages', 'mensagens'), show: ({ lines }) => whole(counted(lines)) },
          ]}
          texts={[
            { title: t('oldest message', 'mensagem mais antiga'), show: oldestOf },
            { title: t('keeps', 'guarda'), show: (one) => <Keeps {...one} /> },
          ]}
        />
      )}
      <p class="lead">
        {surveyed === null
          ? t('A server is counting the messages…', 'Um servidor está contando as mensagens…')
          : all === 0
            ? t('No channel has a message yet.', 'Nenhum canal tem mensagens ainda.')
            : t(`Counted at ${timeOf(surveyed)}.`, `Contagem feita às ${timeOf(surveyed)}.`)}{' '}
        {shown.length < all &&
          t(
            `These are ${number(shown.length)} of ${number(all)} channels.`,
            `Estes são ${number(shown.length)} de ${number(all)} canais.`,
          )}
      </p>
    </section>
  )
}

function Keeps({ rule: policy, isDefault, isFallback, heldBy }: ChannelReport) {
  return (
    <>
      {policyNamed(policy)}
      {policy !== null && isDefault && <small class="faint"> {t('by default', 'por padrão')}</small>}
      {isFallback && <small class="faint"> {t('by the fallback', 'pela política de reserva')}</small>}
      {heldBy !== null && (
        <div class="warn">
          {t('and what is still unread in the queue', 'e o que ainda não foi lido na fila')}{' '}
          <a href={linkTo('queues', heldBy)}>{shownName(heldBy)}</a>
        </div>
      )}
    </>
  )
}

export function Files({ files }: { files: FileReport[] }) {
  const shown = files
    .filter((file) => file.bytes > 0 || (file.rule !== null && !file.isFallback))
    .sort((a, b) => b.bytes - a.bytes)
  if (shown.length === 0) return null
  const keeps = ({ file, rule: policy }: FileReport): string => {
    const keeper = keeperOf(file, policy)
    if (keeper === 'servers')
      return t('its newest lines, once there are policies', 'as linhas mais novas, se houver políticas')
    return keeper === 'channels' ? t('as each channel does', 'como cada canal') : policyNamed(policy)
  }
  return (
    <section class="storage-files">
      <h2>{t('Files', 'Arquivos')}</h2>
      <Table
        items={shown}
        keyOf={({ file }) => file}
        name={{
          title: t('file, with its segments', 'arquivo, com seus segmentos'),
          show: ({ file }) => `${file}.jsonl`,
        }}
        numbers={[
          { title: t('size', 'tamanho'), show: (one) => bytes(one.bytes) },
          { title: t('lines', 'linhas'), show: ({ lines }) => whole(lines) },
        ]}
        texts={[
          { title: t('oldest line', 'linha mais antiga'), show: oldestOf },
          { title: t('keeps', 'guarda'), show: keeps },
        ]}
      />
    </section>
  )
}
