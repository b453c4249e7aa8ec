/** The open erasures and the newest receipts. The page is never told what was erased, only of which kind it was. */
import type { ErasureReport } from '../../../protocol/storage-tools.ts'
import { whole } from '../servers/words.ts'
import { Table } from '../table.tsx'
import { number, serversNamed, t, timeOf } from '../words.ts'
import { kindNamed } from './words.ts'

const MAX_ROWS = 20

export function Erasures({ erasures }: { erasures: ErasureReport[] }) {
  if (erasures.length === 0) return null
  const isDone = ({ state }: ErasureReport): number => Number(state === 'complete')
  const shown = erasures.toSorted((a, b) => isDone(a) - isDone(b)).slice(0, MAX_ROWS)
  return (
    <section class="storage-erasures">
      <h2>{t('Erasures', 'Exclusões')}</h2>
      <Table
        items={shown}
        keyOf={({ erasure }) => erasure}
        name={{ title: t('erasure', 'exclusão'), show: ({ erasure, kind }) => `${erasure}: ${kindNamed(kind)}` }}
        numbers={[{ title: t('lines', 'linhas'), show: ({ lines }) => whole(lines) }]}
        texts={[
          { title: t('hidden since', 'oculto desde'), show: ({ time }) => timeOf(time) },
          { title: t('state', 'estado'), show: (one) => <Standing {...one} /> },
        ]}
      />
      <p class="lead">
        {shown.length < erasures.length &&
          t(
            `These are ${shown.length} of ${number(erasures.length)} erasures. `,
            `Estas são ${shown.length} de ${number(erasures.length)} exclusões. `,
          )}
        {t(
          'An erasure covers the servers’ own files, but no backups or other copies.',
          'Uma exclusão cobre os arquivos dos servidores, mas não backups nem outras cópias.',
        )}
      </p>
    </section>
  )
}

function Standing({ state, waiting, forgotten }: ErasureReport) {
  return (
    <>
      {state === 'complete' ? (
        <span class="good">{t('complete', 'concluída')}</span>
      ) : (
        <span class="warn">
          {t('waits for', 'espera por')}{' '}
          {state === 'hidden' ? t('a compaction', 'uma compactação') : serversNamed(...waiting)}
        </span>
      )}
      {forgotten.length > 0 && (
        <div class="warn">
          {t('forgotten before it was clean:', 'esquecido antes da limpeza:')} {serversNamed(...forgotten)}
        </div>
      )}
    </>
  )
}
