/**
 * The table of troubles: what each one is called, what it means, and what helps. The console, `doctor`, `status`, `top`
 * and `queues` all take their words from here, and diagnosis.ts fills them in.
 *
 * A text is a clause without a full stop. `{name}` stands for a value, and backticks enclose a command.
 */

export type Words = readonly [english: string, portuguese: string]

export type Row = {
  /** For lists and headlines. */
  name: Words
  /** The whole diagnosis, if that says more than the name. */
  found?: Words
  remedy: Words
  /** Set if a server can only know since when it has watched the trouble, which may be older than its start. */
  isWatched?: true
}

/** The id that `queue:dead` gives the group of damaged jobs: the beginning of the SHA-256 of their error. */
export const DAMAGED_GROUP = '41f0c27c00'

/** The servers report most of these in `troubles` (services/queues/troubles/watch.ts). */
export const OF_QUEUES = {
  no_worker: {
    name: ['no worker', 'sem worker'],
    found: ['nobody works on this queue', 'ninguém trabalha nesta fila'],
    remedy: ['start a worker', 'inicie um worker'],
  },
  lost_key: {
    name: ['no worker', 'sem worker'],
    found: ['nobody works on this queue', 'ninguém trabalha nesta fila'],
    remedy: [
      'its messages wait for a lost key: `compasso keys lost`',
      'suas mensagens esperam uma chave perdida: `compasso keys lost`',
    ],
  },
  stopped_expiry: {
    name: ['no worker or stopped retries', 'sem worker ou com repetições paradas'],
    found: [
      'nobody works on this queue, and its messages do not expire into its dead-letter exchange',
      'ninguém trabalha nesta fila, e as suas mensagens não expiram para o seu exchange de mensagens mortas',
    ],
    remedy: [
      'start a worker, unless it is a retry queue; then choose its policy: `compasso amqp policies`',
      'inicie um worker, a menos que seja uma fila de repetição; nesse caso, escolha a sua política: `compasso amqp policies`',
    ],
  },
  untaken_job: {
    name: ['untaken job', 'tarefa ignorada'],
    found: ['idle workers leave a ready job untaken', 'workers ociosos deixam de pegar uma tarefa pronta'],
    remedy: ['start another worker for job {n}', 'inicie outro worker para a tarefa {n}'],
    isWatched: true,
  },
  untaken_large: {
    name: ['no worker takes large job {n}', 'nenhum worker pega a tarefa grande {n}'],
    found: [
      'no worker takes large job {n} of queue {name}; a take without large cannot pass it',
      'nenhum worker pega a tarefa grande {n} da fila {name}; um pedido sem large não passa por ela',
    ],
    remedy: [
      'start a worker of the library, or `compasso queue drop {job}`',
      'inicie um worker da biblioteca, ou `compasso queue drop {job}`',
    ],
  },
  no_progress: {
    name: ['no progress', 'sem progresso'],
    found: ['workers take jobs, but finish none', 'os workers pegam tarefas, mas não concluem nenhuma'],
    remedy: [
      'this shows the workers and errors: `compasso queue jobs {queue}`',
      'isto mostra os workers e os erros: `compasso queue jobs {queue}`',
    ],
    isWatched: true,
  },
  deadlock: {
    name: ['deadlock', 'impasse'],
    found: ['a job waits for a step that waits behind it', 'uma tarefa espera uma etapa que está atrás dela'],
    remedy: [
      'a step of job {n} waits behind that job, so give such steps another key or queue, and run: `compasso queue drop {job}`',
      'uma etapa da tarefa {n} espera atrás dela, então dê outra chave ou fila a essas etapas e execute: `compasso queue drop {job}`',
    ],
    isWatched: true,
  },
  old_lease: {
    name: ['old lease', 'reserva antiga'],
    found: ['a worker has leased a job for unusually long', 'um worker retém uma tarefa por tempo incomum'],
    remedy: [
      'restart the worker or AMQP consumer of job {n} if it hangs',
      'reinicie o worker ou consumidor AMQP da tarefa {n}, se ele travou',
    ],
    isWatched: true,
  },
  growing_backlog: {
    name: ['growing backlog', 'acúmulo crescente'],
    found: ['jobs arrive faster than they are done', 'as tarefas chegam mais rápido do que são concluídas'],
    remedy: ['add workers, or slow the producers down', 'acrescente workers, ou reduza o ritmo dos produtores'],
    isWatched: true,
  },
  dead_jobs: {
    name: ['dead jobs', 'tarefas mortas'],
    found: ['{dead}', '{dead}'],
    remedy: [
      'retry or drop the dead jobs, which this lists: `compasso queue dead {queue}`',
      'repita ou descarte as tarefas mortas, que isto lista: `compasso queue dead {queue}`',
    ],
  },
  held_key: {
    name: ['held back by dead job {n}', 'retida pela tarefa morta {n}'],
    found: [
      'dead job {n} holds back the jobs with its key in queue {name}',
      'a tarefa morta {n} retém as tarefas com a sua chave na fila {name}',
    ],
    remedy: [
      '`compasso queue retry {job}`, or the same with drop',
      '`compasso queue retry {job}`, ou o mesmo com drop',
    ],
  },
  held_queue: {
    name: ['held back by dead job {n}', 'retida pela tarefa morta {n}'],
    found: ['dead job {n} holds back the serial queue {name}', 'a tarefa morta {n} retém a fila serial {name}'],
    remedy: [
      '`compasso queue retry {job}`, or the same with drop',
      '`compasso queue retry {job}`, ou o mesmo com drop',
    ],
  },
  damaged_jobs: {
    name: ['damaged jobs', 'tarefas danificadas'],
    found: [
      'damage to a file has destroyed the messages of some dead jobs',
      'um dano em um arquivo destruiu as mensagens de algumas tarefas mortas',
    ],
    remedy: [
      `their messages are lost, so add them again as \`compasso damage\` says, and drop these: \`compasso queue drop {queue} --group ${DAMAGED_GROUP} --yes\``,
      `as mensagens se perderam, então adicione-as de novo como diz \`compasso damage\` e descarte estas: \`compasso queue drop {queue} --group ${DAMAGED_GROUP} --yes\``,
    ],
  },
  diverged: {
    name: ['diverged', 'workflows divergentes'],
    found: [
      'the code of some workflows does not follow their recorded path',
      'o código de alguns workflows não segue o caminho registrado',
    ],
    remedy: [
      'deploy code that follows the path in `compasso queue jobs {queue} --state diverged`; those with a time are tried again by themselves, and this tries all now: `compasso queue retry {queue} --diverged`; one whose value was erased or lost can only be dropped: `compasso queue drop {id}`',
      'implante um código que siga o caminho em `compasso queue jobs {queue} --state diverged`; os que têm horário são tentados de novo sozinhos, e isto tenta todos agora: `compasso queue retry {queue} --diverged`; aquele cujo valor foi apagado ou perdido só pode ser descartado: `compasso queue drop {id}`',
    ],
  },
  unconverted: {
    name: ['unconverted', 'não convertida'],
    found: [
      'no worker gets the jobs that have steps or waits',
      'nenhum worker recebe as tarefas que têm etapas ou esperas',
    ],
    remedy: [
      'its jobs with steps or waits go on only as workflows, so stop its workers, write client.workflow for client.queue and start for add, and run: `compasso queue convert {queue}`; but if compasso work runs its jobs, see CHANGELOG.md#steps-in-scripts',
      'essas tarefas só continuam como workflows, então pare os workers, escreva client.workflow em vez de client.queue e start em vez de add, e execute: `compasso queue convert {queue}`; mas se compasso work executa as tarefas, veja CHANGELOG.md#steps-in-scripts',
    ],
  },
} as const satisfies Record<string, Row>

/** The servers describe a schedule's problem in English (services/queues/schedules/problems.ts). */
export const OF_SCHEDULES = {
  no_right: {
    name: [
      '{description}',
      'está parado, porque a sua chave ou o seu usuário não existe mais ou perdeu o direito de enviar',
    ],
    remedy: [
      '`compasso schedule resume {schedule}` takes it over; or the same with delete',
      '`compasso schedule resume {schedule}` assume o agendamento; ou o mesmo com delete',
    ],
  },
  /** Nobody can take over from a key that may only be missing from one server's list. */
  lost_key: {
    name: ['{description}', 'está parado, porque a sua chave não está na lista de chaves de um servidor'],
    remedy: [
      'adopt or remove its key, which this lists: `compasso keys lost`',
      'adote ou remova a sua chave, que isto lista: `compasso keys lost`',
    ],
  },
  unreadable: {
    name: ['{description}', 'um servidor não consegue calcular os seus horários, e o deixa para os que conseguem'],
    remedy: [
      'upgrade Node.js on that server, whose log names the schedule, or set other times',
      'atualize o Node.js no servidor cujo log cita o agendamento, ou defina outros horários',
    ],
  },
  clock: {
    name: ['{description}', 'os relógios voltaram, e ele já usou horários que ainda estão por vir'],
    remedy: [
      'check `compasso clocks`; if they are right, pausing and resuming the schedule takes it back to their time',
      'confira `compasso clocks`; se estão certos, pausar e retomar o agendamento o leva de volta à hora deles',
    ],
  },
  no_queue: {
    name: ['{description}', 'o seu canal não tem fila, então nenhuma tarefa é executada'],
    remedy: [
      '`compasso queue set {channel}`, or `compasso schedule delete {schedule}`',
      '`compasso queue set {channel}`, ou `compasso schedule delete {schedule}`',
    ],
  },
  dead_job: {
    name: ['{description}', 'uma tarefa morta retém as suas tarefas'],
    remedy: [
      'retry or drop that job; with --no-overlap in place of --key or --dedupe-until, a dead job blocks nothing',
      'repita ou descarte essa tarefa; com --no-overlap em vez de --key ou --dedupe-until, uma tarefa morta não bloqueia nada',
    ],
  },
  overlap: {
    name: ['{description}', 'espera o fim da sua última tarefa'],
    remedy: [
      '`compasso queues` shows whether a worker has that job',
      '`compasso queues` mostra se um worker está com essa tarefa',
    ],
  },
  dedupe: {
    name: ['{description}', 'espera, porque uma tarefa ainda usa o nome (dedupe) das suas tarefas'],
    remedy: [
      '`compasso queues` shows whether a worker runs; if that job has no dedupe_until, give the schedule another --dedupe',
      '`compasso queues` mostra se há um worker; se essa tarefa não tem dedupe_until, dê outro --dedupe ao agendamento',
    ],
  },
  backlog: {
    name: ['{description}', 'as suas tarefas se acumulam na fila'],
    remedy: [
      'start a worker; with --no-overlap, only one job waits',
      'inicie um worker; com --no-overlap, só uma tarefa espera',
    ],
  },
  late: {
    name: ['{description}', 'o seu horário passou, e a maioria dos servidores ainda não o disparou'],
    remedy: ['check `compasso status` and `compasso clocks`', 'confira `compasso status` e `compasso clocks`'],
  },
  ambiguous: {
    name: ['{description}', 'a sua expressão ou o seu fuso horário é ambíguo'],
    remedy: [
      '`compasso schedule set` shows the times of a corrected schedule',
      '`compasso schedule set` mostra os horários de um agendamento corrigido',
    ],
  },
} as const satisfies Record<string, Row>

const MAKE_ROOM: Words = [
  'enlarge the disk, free some space outside the data, or limit the largest channels of `compasso storage` with `compasso keep`',
  'aumente o disco, libere espaço fora dos dados, ou limite os maiores canais de `compasso storage` com `compasso keep`',
]
const START_SERVERS: Words = [
  'start the missing servers with their data, or restore their network',
  'inicie os servidores que faltam com os seus dados, ou restabeleça a rede deles',
]
const REACH_EACH_OTHER: Words = [
  'check that the servers run and reach each other',
  'confira se os servidores estão ativos e se alcançam',
]
const REACH_THE_LOG: Words = [
  'check LOG_URL, and that most nodes of the log are running',
  'confira LOG_URL, e se a maioria dos nós do log está ativa',
]
const WAIT: Words = ['wait; if this lasts, its log says why', 'espere; se isto durar, o log dele diz por quê']

/** These concern the cluster as a whole, its disks or its clients. */
export const OF_CLUSTER = {
  no_majority: {
    name: ['no majority: writes wait', 'sem maioria: as escritas esperam'],
    found: [
      'no majority: writes wait until {quorum} of {total} servers are there',
      'sem maioria: as escritas esperam até que {quorum} de {total} servidores estejam presentes',
    ],
    remedy: START_SERVERS,
  },
  no_view: {
    name: [
      'no view yet; a new or restored cluster waits for all {total} servers, any other for a majority',
      'ainda sem visão; um cluster novo ou restaurado espera todos os {total} servidores, e os outros a maioria',
    ],
    remedy: START_SERVERS,
  },
  /** No other server has the data, so this one can be neither replaced nor forgotten. */
  only_server: {
    name: ['the only server does not serve', 'o único servidor não atende'],
    remedy: [
      "the node's log says what it waits for, such as room on its disk; keep its folder, the only copy",
      'o log do nó diz o que ele espera, como espaço no disco; guarde a pasta dele, a única cópia',
    ],
  },
  no_log: { name: ['no server reaches the log', 'nenhum servidor alcança o log'], remedy: REACH_THE_LOG },
  standstill: {
    name: ['the order stands still', 'a ordem está parada'],
    found: [
      'the order stands still: nothing has been ordered for {seconds} s',
      'a ordem está parada: nada foi ordenado há {seconds} s',
    ],
    remedy: REACH_EACH_OTHER,
  },
  partial_standstill: {
    name: ['the order stands still on {servers}', 'a ordem está parada: {servers}'],
    found: [
      'the order stands still on {servers}: nothing has been ordered for {seconds} s',
      'a ordem está parada ({servers}): nada foi ordenado há {seconds} s',
    ],
    remedy: REACH_EACH_OTHER,
  },
  ref_away: {
    name: ['ref is away', 'o ref está ausente'],
    found: [
      'ref is away: until it is back, no new server can join',
      'o ref está ausente: até que volte, nenhum servidor novo pode entrar',
    ],
    remedy: ['start it; `compasso doctor` says how', 'inicie-o; `compasso doctor` diz como'],
  },
  ref_away_from_log: {
    name: ['ref is away', 'o ref está ausente'],
    found: [
      'ref is away: until it is back, no server can start',
      'o ref está ausente: até que volte, nenhum servidor pode iniciar',
    ],
    remedy: ['start it; `compasso doctor` says how', 'inicie-o; `compasso doctor` diz como'],
  },
  disk_filling: {
    name: [
      'the disk of {servers} will be full in about {time}',
      'neste ritmo, o disco ({servers}) estará cheio em cerca de {time}',
    ],
    remedy: MAKE_ROOM,
  },
  disk_full: {
    name: ['a disk is full: producers wait', 'disco cheio: os produtores esperam'],
    found: [
      'the disk of {servers} is full, so producers wait',
      'o disco ({servers}) está cheio, então os produtores esperam',
    ],
    remedy: [
      `let workers finish any backlog; ${MAKE_ROOM[0]}`,
      `deixe os workers concluírem o que há; ${MAKE_ROOM[1]}`,
    ],
  },
  /** The reserve for workers is used up too. */
  disk_exhausted: {
    name: ['the disk of {servers} is full', 'o disco ({servers}) está cheio'],
    remedy: MAKE_ROOM,
  },
  hung_consumer: {
    name: [
      '{client} has had a message of {place} for {time} without an ack',
      '{client} segura uma mensagem de {place} há {time} sem ack',
    ],
    remedy: [
      'if it hangs, run `compasso amqp close {connection}`',
      'se ele travou, execute `compasso amqp close {connection}`',
    ],
  },
} as const satisfies Record<string, Row>

/** Each name completes a sentence that begins with a process. The last three are for a member that lacks events. */
export const OF_PROCESSES = {
  down: {
    name: ['is down', 'está fora do ar'],
    remedy: [
      'start it again with its data; its log says why it has ended',
      'inicie-o de novo com os seus dados; o log dele diz por que terminou',
    ],
  },
  silent: {
    name: ['does not answer', 'não responde'],
    remedy: [
      'if it is paused or stuck, resume or restart it; otherwise check its machine and its network',
      'se está pausado ou travado, retome-o ou reinicie-o; senão, confira a máquina e a rede dele',
    ],
  },
  waiting: { name: ['waits for the rest of the cluster', 'espera pelo resto do cluster'], remedy: WAIT },
  no_clients: {
    name: ['takes no new clients', 'não aceita novos clientes'],
    remedy: [
      'it needs a cluster that takes writes; see `compasso status`',
      'ele precisa de um cluster que aceite escritas; veja `compasso status`',
    ],
  },
  blocking: {
    name: ['lets publishers wait', 'faz os publicadores esperarem'],
    remedy: [
      'its memory is full, or the cluster refuses writes; start consumers, and see `compasso doctor`',
      'a memória dele está cheia, ou o cluster recusa escritas; inicie consumidores e veja `compasso doctor`',
    ],
  },
  loading: { name: ['is reading its files', 'está lendo seus arquivos'], remedy: WAIT },
  repairing: { name: ['is replacing damaged files', 'está substituindo arquivos danificados'], remedy: WAIT },
  disk_full: {
    name: ['refuses producers: its disk is full', 'recusa produtores: o disco está cheio'],
    remedy: OF_CLUSTER.disk_full.remedy,
  },
  no_majority: {
    name: ['refuses writes: it hears no majority', 'recusa escritas: não ouve a maioria'],
    remedy: START_SERVERS,
  },
  cut_off: {
    name: ['refuses writes: it cannot reach the log', 'recusa escritas: não alcança o log'],
    remedy: REACH_THE_LOG,
  },
  stalled: { name: ['waits: the order stands still', 'espera: a ordem está parada'], remedy: REACH_EACH_OTHER },
  copying: { name: ['is catching up with the others', 'está alcançando os outros'], remedy: WAIT },
  changing_view: { name: ['is changing to a new view', 'está mudando para uma nova visão'], remedy: WAIT },
  slow_disk: {
    name: ['is behind: its disk is slow', 'está atrasado: o disco está lento'],
    remedy: ['if this lasts, give it a faster disk', 'se isto durar, dê a ele um disco mais rápido'],
  },
  busy: {
    name: ['is behind: it uses a whole core', 'está atrasado: usa um núcleo inteiro'],
    remedy: [
      'if this lasts, give it a faster CPU, or lower the load',
      'se isto durar, dê a ele uma CPU mais rápida, ou reduza a carga',
    ],
  },
  late: {
    name: ['is behind: it waits for messages', 'está atrasado: espera por mensagens'],
    remedy: ['if this lasts, check its network', 'se isto durar, confira a rede dele'],
  },
} as const satisfies Record<string, Row>

export type ProcessTrouble = keyof typeof OF_PROCESSES

/** By the states that `status --help` explains. A server that serves has none. */
export const TROUBLE_OF_STATE: Readonly<Record<string, ProcessTrouble>> = {
  down: 'down',
  unreachable: 'silent',
  loading: 'loading',
  repairing: 'repairing',
  'catching-up': 'copying',
  'cut-off': 'cut_off',
  learner: 'copying',
  frozen: 'changing_view',
}
