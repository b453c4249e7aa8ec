/**
 * The words for refusals. The cluster refuses with a code and an English text. Every code has words in both languages,
 * and the texts that the page's forms can cause have a translation.
 */
import type { ErrorCode } from '../../protocol/errors.ts'
import { t } from './words.ts'

/** In the English text, `*` stands for a name or a number. `$1` is the first of them. The first match counts. */
const SENTENCES: [english: string, portuguese: string][] = [
  ['there is no user *', 'não há usuário $1'],
  ['there is no channel *', 'não há canal $1'],
  ['there is no queue *; queue.set makes one', 'não há fila $1'],
  ['there is no position * yet; the newest is *', 'ainda não há posição $1; a mais nova é $2'],
  ['channel * already exists', 'o canal $1 já existe'],
  ['channel * already exists, or one whose name looks the same', 'o canal $1, ou um de nome parecido, já existe'],
  ['* must have 1 to * characters, got *', '$1 deve ter de 1 a $2 caracteres, e tem $3'],
  ['* must have at most * bytes, got *', '$1 deve ter no máximo $2 bytes, e tem $3'],
  ['* must not begin with *', '$1 não pode começar com $2'],
  ['the name * has an invisible character or a stray space', 'o nome $1 tem um caractere invisível ou espaço a mais'],
  ['the name * looks like that of another user', 'o nome $1 parece o de outro usuário'],
  ['* has a password, and *; log in with the password', '$1 tem senha; entre com ela'],
  ['too many wrong passwords for this name; wait * seconds', 'senhas erradas demais para este nome; espere $1 s'],
  ['the permissions of user * do not cover this request to *', 'as permissões de $1 não cobrem este pedido a $2'],
  ['user * needs the tag management, monitoring or administrator', '$1 precisa da tag management, ou de uma maior'],
  ['the session has ended; log in again', 'a sessão terminou; entre de novo'],
  ['too many requests from this address; slow down', 'pedidos demais deste endereço; vá mais devagar'],

  ['queue * has no job *', 'a fila $1 não tem a tarefa $2'],
  ['job * of queue * is not open; nothing was changed', 'a tarefa $1 da fila $2 não está aberta; nada mudou'],
  ['one of these jobs is not open in queue *; nothing was changed', 'uma tarefa não está aberta em $1; nada mudou'],
  ['job * of queue * is not open, so *', 'a tarefa $1 da fila $2 já terminou, ou nunca existiu'],
  [
    'a job of queue * has not stayed dead; nothing was changed',
    'uma tarefa da fila $1 não está mais morta; nada mudou',
  ],
  ['channel * has no queue; queue.set makes one', 'o canal $1 não tem fila'],
  ['channel * has a job with the dedupe * already', 'o canal $1 já tem uma tarefa com o id $2'],
  ['a queue of channel * has reached its limit of open jobs; *', 'uma fila do canal $1 atingiu seu limite de tarefas'],
  ['priority: a job with a key keeps its place, *', 'uma tarefa com chave só tem prioridade se a fila tiver per_key'],

  ['no queue * in vhost *', 'não há fila $1 no virtual host $2'],
  ['no exchange * in vhost *', 'não há exchange $1 no virtual host $2'],
  ['queue * in vhost * not empty', 'a fila $1 não está vazia'],
  ["* name * contains reserved prefix 'amq.*'", 'nomes que começam com amq. são reservados'],
  [
    "inequivalent arg '*' for queue * in vhost *: received * but current is *",
    'a fila $2 já existe com outro $1: $5, e não $4',
  ],
  [
    "inequivalent arg '*' for exchange * in vhost *: received * but current is *",
    'a exchange $2 já existe com outro $1: $5, e não $4',
  ],
  ['* access to * * in vhost * refused for user *', '$5 não tem a permissão $1 para $3 no virtual host $4'],
  ['Not Found', 'isto não existe mais'],

  ['no reply to * in time*', 'nenhuma resposta chegou a tempo'],
  ['no server answers', 'nenhum servidor responde'],
  ['no server is connected to the broker', 'nenhum servidor está conectado ao broker'],
  ['no active AMQP listener answers *', 'nenhum listener AMQP em serviço responde; tente de novo em instantes'],
]

const patternOf = (english: string): RegExp =>
  new RegExp(`^${english.replaceAll('.', '\\.').replaceAll('*', '(.*?)')}$`)

/** `duplicate` is a reason in skipped.jsonl, and `conflict` is the status 409 of HTTP. */
type Kind = ErrorCode | 'duplicate' | 'conflict'

const KINDS: Record<Kind, [english: string, portuguese: string]> = {
  bad_request: ['the request is not valid', 'pedido inválido'],
  unknown_service: ['there is no such service', 'esse serviço não existe'],
  unknown_user: ['there is no such user', 'esse usuário não existe'],
  unknown_channel: ['there is no such channel', 'esse canal não existe'],
  already_exists: ['it exists already', 'já existe'],
  reserved_name: ['the name is reserved', 'o nome é reservado'],
  too_large: ['it is too large', 'grande demais'],
  not_found: ['it was not found', 'não encontrado'],
  unavailable: ['the cluster is unavailable', 'o cluster está indisponível'],
  timeout: ['no answer in time', 'nenhuma resposta a tempo'],
  expelled: ['its server was expelled', 'o seu servidor foi expulso'],
  unauthorised: ['it is not permitted', 'sem permissão'],
  internal: ['there was an error', 'houve um erro'],
  lease_lost: ['the lease is lost', 'a reserva foi perdida'],
  full: ['there is no more room', 'não há mais espaço'],
  expired: ['it has expired', 'expirou'],
  duplicate: ['it repeats an earlier one', 'repete um anterior'],
  conflict: ['it is not possible now', 'não é possível agora'],
}

const OF_HTTP: Record<string, Kind> = {
  http_400: 'bad_request',
  http_401: 'unauthorised',
  http_403: 'unauthorised',
  http_404: 'not_found',
  http_409: 'conflict',
  http_413: 'too_large',
  http_429: 'unavailable',
  http_503: 'unavailable',
}

const wordsOf = (code: string): [english: string, portuguese: string] =>
  KINDS[OF_HTTP[code] ?? (code as Kind)] ?? KINDS.internal

export const refusalNamed = (code: string): string => t(...wordsOf(code))

/** A rare refusal gets only its kind in Portuguese, and keeps its details in English. */
export function inPortuguese(code: string, description: string): string {
  const known = SENTENCES.find(([english]) => patternOf(english).test(description))
  if (known !== undefined) return description.replace(patternOf(known[0]), known[1])
  return `${wordsOf(code)[1]} (${description})`
}
