/** The page Storage: what the cluster keeps, and what it is removing. It changes nothing. */
import type { StorageOverview } from '../../../protocol/console/storage.ts'
import type { CompactionReport, StorageReport } from '../../../protocol/storage-tools.ts'
import { request } from '../api.ts'
import { commandName } from '../installation.ts'
import { FirstSteps } from '../parts.tsx'
import { type Answer, Status, useReading } from '../reading.tsx'
import { bytes } from '../servers/words.ts'
import { Table } from '../table.tsx'
import { capitalised, number, serversNamed, t, timeOf } from '../words.ts'
import { Erasures } from './erasures.tsx'
import { Channels, Files } from './kept.tsx'
import { isLimit } from './words.ts'

export function Storage() {
  const reading = useReading(() => request<StorageOverview & Answer>('/storage'), [])
  const overview = reading.value
  return (
    <div class="storage">
      <h1>{overview === null ? t('Storage', 'Armazenamento') : headlineOf(overview)}</h1>
      <Status of={reading} />
      {overview !== null && (
        <>
          {isUnused(overview.report) ? <Beginning /> : <Explanation />}
          {overview.report.cut !== null && <PendingCompaction cut={overview.report.cut} />}
          <Erasures erasures={overview.report.erasures} />
          <Channels report={overview.report} />
          <Files files={overview.report.files} />
          <Disks servers={overview.servers} />
        </>
      )}
    </div>
  )
}

const isUnused = ({ base, defaultRule, fallbackRule, channels, files, erasures }: StorageReport): boolean =>
  base === null &&
  erasures.length === 0 &&
  ![defaultRule, fallbackRule ?? null, ...[...channels, ...files].map(({ rule: policy }) => policy)].some(isLimit)

function headlineOf({ report, servers }: StorageOverview): string {
  if (servers.some(({ stored }) => stored?.diskFull)) return t('A disk is full', 'Um disco está cheio')
  if (report.channels.some(({ heldBy }) => heldBy !== null))
    return t('A queue pins old messages of its channel', 'Uma fila retém seu canal')
  if (report.erasures.some(({ state }) => state !== 'complete'))
    return t('An erasure is under way', 'Uma exclusão está em andamento')
  return isUnused(report) ? t('Everything is kept', 'Tudo é guardado') : t('Storage', 'Armazenamento')
}

function Beginning() {
  const commands = ['keep sensors 7d', 'keep --fallback 30d', 'erase --user maria']
  const text = t(
    'The files grow until you give a channel a retention policy, or erase something. Both need the cluster’s key, so they are commands. Each says what would go, and asks first:',
    'Os arquivos crescem até que você dê uma política de retenção a um canal ou exclua algo. Ambos exigem a chave do cluster, por isso são comandos. Cada um diz o que seria removido e pergunta antes:',
  )
  return <FirstSteps text={text} commands={commands} manual="docs/operate/retention.md" />
}

function Explanation() {
  return (
    <p class="lead">
      {t(
        'Lines go only at a compaction, when every server removes the same ones. To change a retention policy, use',
        'Linhas só são removidas em uma compactação, quando todos os servidores removem as mesmas. Para mudar uma política de retenção, use',
      )}{' '}
      <code>{commandName} keep</code>.
    </p>
  )
}

function PendingCompaction({ cut: { cut, position, time, ranks, built } }: { cut: CompactionReport }) {
  const waiting = serversNamed(...ranks.filter((rank) => !built.includes(rank)))
  return (
    <p class="notice">
      {t(
        `Compaction ${cut} began at ${timeOf(time)}, at position ${number(position)}. It takes effect when a majority of the servers has built the same files.`,
        `A compactação ${cut} começou às ${timeOf(time)}, na posição ${number(position)}. Ela vale quando a maioria dos servidores tiver gerado os mesmos arquivos.`,
      )}{' '}
      {built.length < ranks.length ? t(`Not built yet: ${waiting}.`, `Ainda não gerado: ${waiting}.`) : ''}
    </p>
  )
}

function Disks({ servers }: Pick<StorageOverview, 'servers'>) {
  const newest = Math.max(...servers.map(({ stored }) => stored?.base?.cut ?? 0))
  const snapshotOf = ({ stored }: (typeof servers)[number]) => {
    if (stored === null) return <span class="warn">{t('does not answer', 'não responde')}</span>
    const { cut = 0, position = 0 } = stored.base ?? {}
    return (
      <>
        {cut === 0
          ? t('none', 'nenhuma')
          : t(
              `compaction ${cut}, at position ${number(position)}`,
              `compactação ${cut}, na posição ${number(position)}`,
            )}
        {cut < newest && <small class="warn"> {t('behind', 'atrasado')}</small>}
      </>
    )
  }
  return (
    <section>
      <h2>{t('Servers', 'Servidores')}</h2>
      <Table
        items={servers}
        name={{ title: t('server', 'servidor'), show: ({ rank }) => capitalised(serversNamed(rank)) }}
        keyOf={({ rank }) => rank}
        numbers={[
          { title: t('files', 'arquivos'), show: ({ stored }) => bytes(stored?.bytes ?? null) },
          {
            title: t('free disk', 'disco livre'),
            show: ({ stored }) => (
              <span class={stored?.diskFull ? 'bad' : ''}>
                {bytes(stored?.freeBytes ?? null)}
                {stored?.diskFull && t(', full', ', cheio')}
              </span>
            ),
          },
        ]}
        texts={[{ title: t('last compaction applied', 'última compactação aplicada'), show: snapshotOf }]}
      />
    </section>
  )
}
