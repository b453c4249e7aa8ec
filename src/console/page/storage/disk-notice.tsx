/** Says on every page that a disk is full, or soon will be. */
import { OF_CLUSTER } from '../../../protocol/display/troubles.ts'
import { foundOf, Remedy } from '../diagnosis.tsx'
import { status } from '../live.ts'
import { linkTo } from '../route.ts'
import { ageOf, serversNamed, t } from '../words.ts'

export function DiskNotice() {
  const servers = status.value?.servers ?? []
  const full = servers.filter(({ diskFull }) => diskFull)
  const named = full.length > 0 ? full : servers.filter(({ diskFullInMs }) => diskFullInMs !== undefined)
  if (named.length === 0) return null
  const time = ageOf(Math.min(...named.map(({ diskFullInMs = 0 }) => diskFullInMs)))
  const rowOfFull = full.some(({ state }) => state === 'full') ? OF_CLUSTER.disk_exhausted : OF_CLUSTER.disk_full
  const values = { servers: serversNamed(...named.map(({ rank }) => rank)), time }
  const diagnosis = { row: full.length > 0 ? rowOfFull : OF_CLUSTER.disk_filling, values }
  return (
    <p class={full.length > 0 ? 'notice bad' : 'notice'} role={full.length > 0 ? 'alert' : 'note'}>
      {foundOf(diagnosis)} <a href={linkTo('storage')}>{t('See what is stored', 'Veja o que está guardado')}</a>
      <Remedy of={diagnosis} />
    </p>
  )
}
