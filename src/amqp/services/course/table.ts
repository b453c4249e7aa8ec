/** The queues of the old systems, and what answers each request. To add a dialect, add rows. */
import type { Data } from '../../../client/client.ts'
import { JSON_TYPE } from '../request.ts'
import { type Action, Refused } from './action.ts'
import * as compute from './compute.ts'
import * as streaming from './streaming.ts'

/** What a request must be like to match a row. */
export type Condition = (body: Data, contentType: string | undefined) => boolean
export type Row = readonly [queue: string, when: Condition, action: Action, replyType?: string]
/** The first row that matches answers. The last row of each queue must match every request. */
export type Dialect = { rows: readonly Row[]; error(message: string): unknown }

const always: Condition = () => true
const hasJsonType: Condition = (_, contentType) => contentType?.startsWith(JSON_TYPE) === true
const hasOnlyId: Condition = ({ id, nome }) => typeof id === 'bigint' && nome === undefined
const has =
  (fields: Data): Condition =>
  (body) =>
    Object.entries(fields).every(([name, value]) => body[name] === value)

const refuse =
  (message: string): Action =>
  () => {
    throw new Refused(message)
  }
const invalidAction = refuse('Ação inválida')

/** The rows of a service of the streaming platform, which is reached through the gateway and through its own queue. */
const behindGateway = (service: string, actions: Record<string, Action>): Row[] => [
  ...Object.entries(actions).flatMap(([action, answer]): Row[] => [
    ['gateway_queue', has({ service, action }), answer],
    [`${service}_queue`, has({ action }), answer],
  ]),
  ['gateway_queue', has({ service }), invalidAction],
  [`${service}_queue`, always, invalidAction],
]

export const DIALECTS: readonly Dialect[] = [
  {
    error: (message) => ({ error: message }),
    rows: [
      ['service_soma', hasJsonType, compute.asResult(compute.sum), JSON_TYPE],
      ['service_soma', always, compute.sum],
      ['service_media', hasJsonType, compute.asResult(compute.mean), JSON_TYPE],
      ['service_media', always, compute.mean],
      ['service_busca', hasOnlyId, compute.findById],
      ['service_busca', always, compute.findByName],
      ['service_info', always, compute.describeSystem],
    ],
  },
  {
    error: (message) => ({ status: 'error', message }),
    rows: [
      ['gateway_queue', has({ service: 'usuarios', action: 'registrar_reproducao' }), streaming.playAtGateway],
      ...behindGateway('catalogo', {
        listar_musicas: streaming.listSongs,
        pesquisar: streaming.searchSongs,
      }),
      ...behindGateway('usuarios', {
        get_perfil: streaming.getProfile,
        get_historico: streaming.getHistory,
        registrar_reproducao: streaming.play,
      }),
      ...behindGateway('playlists', {
        listar_playlists: streaming.listPlaylists,
        criar_playlist: streaming.createPlaylist,
        adicionar_musica: streaming.addSong,
      }),
      ['gateway_queue', always, refuse('Serviço não encontrado')],
      ['usuarios_async_queue', has({ action: 'registrar_reproducao' }), streaming.play],
      ['usuarios_async_queue', always, invalidAction],
    ],
  },
]
