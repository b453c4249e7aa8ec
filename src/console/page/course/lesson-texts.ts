/** The words of the lessons. The keys of `choices` are the outcomes in src/console/course/lessons. */
import { t } from '../words.ts'

export type LessonText = {
  title: string
  scene: string
  /** The button that begins the lesson. */
  start: string
  /** What the learner needs to know about the observations before the prediction. */
  hint?: string
  question: string
  /** Null if the learner names a fault and a server. */
  choices: Record<string, string> | null
  why: string
}

const whoWasFirst = (): LessonText => ({
  title: t('Who was first?', 'Quem veio primeiro?'),
  scene: t(
    'This chat runs on several servers, and each keeps its own copy of the conversation in a file. Ana and Bento are about to speak at the same moment, through different servers. No server is in charge. Whose message comes first?',
    'Este chat roda em vários servidores, e cada um guarda a sua cópia da conversa em um arquivo. Ana e Bento vão falar ao mesmo tempo, por servidores diferentes. Nenhum servidor manda nos outros. Qual mensagem vem primeiro?',
  ),
  start: t('Let both speak', 'Deixar os dois falarem'),
  hint: t(
    'Each server has a counter that only goes up, like the ticket machine in a bakery. It stamped the message with its next number, and sent a copy to the others. If two stamps are equal, server 1 goes before server 2, and so on.',
    'Cada servidor tem um contador que só aumenta, como a máquina de senhas de uma padaria. Ele carimbou a mensagem com o próximo número e enviou uma cópia aos outros. Se dois carimbos empatam, o servidor 1 vem antes do 2, e assim por diante.',
  ),
  question: t(
    'Which message is first in the servers’ files?',
    'Qual mensagem vem primeiro nos arquivos dos servidores?',
  ),
  choices: {
    ana: t('Ana’s, in every file', 'A de Ana, em todos os arquivos'),
    bento: t('Bento’s, in every file', 'A de Bento, em todos os arquivos'),
    differs: t(
      'It differs: each server begins with the one that reached it first',
      'Depende: cada servidor começa pela que lhe chegou primeiro',
    ),
  },
  why: t(
    'Every server sorts by the stamp, lowest first, and breaks a tie by the server’s number. Nobody needs to know who was really first: the same rule gives the same order everywhere. Such a counter is called a Lamport clock, after its inventor.',
    'Todo servidor ordena pelo carimbo, do menor para o maior, e desempata pelo número do servidor. Ninguém precisa saber quem falou primeiro de verdade: a mesma regra dá a mesma ordem em toda parte. Esse contador se chama relógio de Lamport, em homenagem ao seu inventor.',
  ),
})

const heardBeforeSaid = (): LessonText => ({
  title: t('Heard before it was said', 'Ouvido antes de ser dito'),
  scene: t(
    'Why count, when every computer has a clock? Let us set the clock of server 2 a minute ahead. Ana asks a question through that server. After that, Bento answers through another one.',
    'Para que contar, se todo computador tem relógio? Vamos adiantar em um minuto o relógio do servidor 2. Ana faz uma pergunta por esse servidor. Depois, Bento responde por outro.',
  ),
  start: t('Set the clock wrong', 'Adiantar o relógio'),
  hint: t(
    'By the servers’ clocks, Bento answered about a minute before Ana asked. The stamps from the servers’ counters say the opposite.',
    'Pelos relógios dos servidores, Bento respondeu cerca de um minuto antes de Ana perguntar. Os carimbos dos contadores dizem o contrário.',
  ),
  question: t('What comes first in the servers’ files?', 'O que vem primeiro nos arquivos dos servidores?'),
  choices: {
    bento: t('Bento’s answer, which has the earlier time', 'A resposta de Bento, que tem o horário mais cedo'),
    ana: t('Ana’s question, which has the lower stamp', 'A pergunta de Ana, que tem o carimbo menor'),
    differs: t('Server 2 has a different order from the others', 'O servidor 2 tem uma ordem diferente da dos outros'),
  },
  why: t(
    'A server that sees a stamp moves its own counter up to that number. So whatever it stamps next gets a higher one, and an answer can never come before its question. The time of day cannot promise that, because no two clocks agree exactly.',
    'Um servidor que vê um carimbo avança o seu contador até aquele número. Assim, o que ele carimbar depois recebe um número maior, e uma resposta nunca vem antes da pergunta. A hora do dia não garante isso, porque dois relógios nunca concordam exatamente.',
  ),
})

const whatOkMeans = (): LessonText => ({
  title: t('What OK means', 'O que OK significa'),
  scene: t(
    'When you send a message, one of the servers takes it and answers OK. But computers crash. How much is that OK worth? First, see how it goes on a good day.',
    'Quando você envia uma mensagem, um dos servidores a recebe e responde OK. Mas computadores caem. Quanto vale esse OK? Primeiro, veja como é em um dia bom.',
  ),
  hint: t(
    'Now we will slow the network down, so that copies take a while to reach the other servers. Ana will send a message, and one of the servers will answer OK. Right after that, we will kill that server. It gets no warning, and no time to tidy up.',
    'Agora vamos deixar a rede lenta, para que as cópias demorem a chegar aos outros servidores. Ana vai enviar uma mensagem, e um dos servidores vai responder OK. Logo depois, vamos matar esse servidor. Ele não recebe aviso nem tem tempo de arrumar nada.',
  ),
  start: t('Let Bento speak', 'Deixar Bento falar'),
  question: t('What becomes of Ana’s message?', 'O que acontece com a mensagem de Ana?'),
  choices: {
    lost: t('It is lost with the server', 'Ela se perde com o servidor'),
    waits: t('The others get it only when that server is back', 'Os outros só a recebem quando o servidor voltar'),
    safe: t('The others have it, even while that server is dead', 'Os outros a têm, mesmo com o servidor morto'),
  },
  why: t(
    'A server says OK only when the message is on the disks of more than half of the servers: a majority. That is why Ana’s OK took so long: when she heard it, at least one other server had the message already. The survivors pass it on to any server that lacks it.',
    'Um servidor só diz OK quando a mensagem está nos discos de mais da metade dos servidores: a maioria. Por isso o OK de Ana demorou: quando ela o ouviu, pelo menos outro servidor já tinha a mensagem. Os sobreviventes a repassam a qualquer servidor que não a tenha.',
  ),
})

const loseTheMajority = (): LessonText => ({
  title: t('Lose the majority', 'Perca a maioria'),
  scene: t(
    'We will pause every server except server 1, which stays healthy. Ana will try to send a message for three seconds. Then the others will wake up, and she will try again.',
    'Vamos pausar todos os servidores, menos o 1, que continua saudável. Ana vai tentar enviar uma mensagem por três segundos. Depois os outros acordam, e ela tenta de novo.',
  ),
  start: t('Begin', 'Começar'),
  question: t('What does Ana hear?', 'O que Ana ouve?'),
  choices: {
    ok: t('OK at once: one healthy server is enough', 'OK na hora: basta um servidor saudável'),
    refused: t('No OK during the pause, but OK afterwards', 'Nenhum OK durante a pausa, mas OK depois'),
    broken: t('No OK at all, until somebody repairs the cluster', 'Nenhum OK, até alguém consertar o cluster'),
  },
  why: t(
    'Server 1 cannot tell whether the others are asleep, dead, or working on without it. An OK that rests on one disk could turn out to be false, so it gives none. The cluster gives up being available in order to stay consistent: this is the choice in the CAP theorem.',
    'O servidor 1 não sabe se os outros estão dormindo, mortos ou trabalhando sem ele. Um OK apoiado em um só disco poderia ser falso, então ele não o dá. O cluster abre mão da disponibilidade para manter a consistência: é a escolha do teorema CAP.',
  ),
})

const askTwice = (): LessonText => ({
  title: t('Ask twice', 'Peça duas vezes'),
  scene: t(
    'Answers can get lost. A client that hears nothing cannot know whether its message arrived, so it sends the request again. Every request carries an id that the client has chosen.',
    'Respostas podem se perder. Um cliente que não ouve nada não sabe se a mensagem chegou, então repete o pedido. Todo pedido leva um id escolhido pelo cliente.',
  ),
  start: t('Let Ana speak', 'Deixar Ana falar'),
  hint: t(
    'Suppose that this OK never reached Ana. We will kill the server that sent it, and Ana will send the same request, with the same id, to another one.',
    'Suponha que esse OK nunca chegou a Ana. Vamos matar o servidor que o enviou, e Ana mandará o mesmo pedido, com o mesmo id, a outro.',
  ),
  question: t('What happens the second time?', 'O que acontece na segunda vez?'),
  choices: {
    once: t('OK, and the message is in each file once', 'OK, e a mensagem aparece uma vez em cada arquivo'),
    twice: t('OK, and the message is in each file twice', 'OK, e a mensagem aparece duas vezes em cada arquivo'),
    error: t('An error, because the id has been used', 'Um erro, porque o id já foi usado'),
  },
  why: t(
    'The id is copied to every server with the message. Any of them recognises it, repeats the first answer, and adds no second line. Such a request is called idempotent: it is safe to send again.',
    'O id é copiado para todos os servidores junto com a mensagem. Qualquer um o reconhece, repete a primeira resposta e não acrescenta outra linha. Um pedido assim se chama idempotente: é seguro repeti-lo.',
  ),
})

const oneNameTwoOwners = (): LessonText => ({
  title: t('One name, two owners', 'Um nome, dois donos'),
  scene: t(
    'Ana and Bento will each create a channel with the same name, at the same moment. Two servers may each look at their list, and find that the name is still free.',
    'Ana e Bento vão criar, ao mesmo tempo, um canal com o mesmo nome. Dois servidores podem olhar as suas listas e ver, ambos, que o nome ainda está livre.',
  ),
  start: t('Begin', 'Começar'),
  question: t('Who is told that it worked?', 'Quem ouve que deu certo?'),
  choices: {
    both: t('Both of them', 'Os dois'),
    one: t('Exactly one of them', 'Exatamente um deles'),
    neither: t('Neither: the requests block each other', 'Nenhum: um pedido bloqueia o outro'),
  },
  why: t(
    'A server answers this kind of request only when it has its position in the common order. The first one creates the channel, and the second finds it there. All servers use the same order, so they name the same winner without any lock.',
    'Um servidor só responde a esse tipo de pedido quando ele tem a sua posição na ordem comum. O primeiro cria o canal, e o segundo já o encontra. Todos usam a mesma ordem, por isso apontam o mesmo vencedor sem nenhuma trava.',
  ),
})

const lateListener = (): LessonText => ({
  title: t('The late listener', 'O ouvinte atrasado'),
  scene: t(
    'Ana sings five notes into a channel. Bento and Clara arrive after the third.',
    'Ana canta cinco notas em um canal. Bento e Clara chegam depois da terceira.',
  ),
  start: t('Let Ana sing', 'Deixar Ana cantar'),
  hint: t(
    'Bento will simply subscribe to the channel. Clara will subscribe with “from”, and name a position before the first note.',
    'Bento vai apenas assinar o canal. Clara vai assinar com “from”, indicando uma posição anterior à primeira nota.',
  ),
  question: t('Who hears all five notes?', 'Quem ouve as cinco notas?'),
  choices: {
    neither: t('Neither of them', 'Nenhum dos dois'),
    position: t('Only Clara', 'Só Clara'),
    both: t('Both of them', 'Os dois'),
  },
  why: t(
    'A plain subscription is like a radio: what was sent before you tuned in is gone. A subscription with a position reads from the servers’ files. A listener that remembers its last position can leave and come back, and miss nothing.',
    'Uma assinatura simples é como um rádio: o que tocou antes de você sintonizar já passou. Uma assinatura com posição lê os arquivos dos servidores. Quem guarda a sua última posição pode sair e voltar sem perder nada.',
  ),
})

const splitTheBrain = (): LessonText => ({
  title: t('Try to split the brain', 'Tente dividir o cérebro'),
  scene: t(
    'We will cut the last server off from the others. It keeps running, and clients still reach it. Then Ana will send messages to both sides. If each side wrote its own history, that would be a “split brain”.',
    'Vamos isolar o último servidor dos outros. Ele continua rodando, e os clientes ainda o alcançam. Então Ana envia mensagens aos dois lados. Se cada lado escrevesse a sua própria história, teríamos um “cérebro dividido”.',
  ),
  start: t('Begin', 'Começar'),
  question: t('Which side goes on writing its files?', 'Qual lado continua escrevendo os seus arquivos?'),
  choices: {
    split: t('Both, and the files contradict each other', 'Os dois, e os arquivos se contradizem'),
    stops: t('Neither, until the network is back', 'Nenhum, até a rede voltar'),
    majority: t('Only the larger side; the other catches up later', 'Só o lado maior; o outro se atualiza depois'),
  },
  why: t(
    'However you cut a cluster, at most one part has more than half of the servers. The lone server can take a message, but cannot get it to a majority, so it never says OK. The request then goes to the other side, which is why its OK takes longer.',
    'Seja qual for o corte, no máximo uma parte fica com mais da metade dos servidores. O servidor isolado pode receber uma mensagem, mas não consegue levá-la à maioria, então nunca diz OK. O pedido segue para o outro lado, e por isso o seu OK demora mais.',
  ),
})

const clockThatLies = (): LessonText => ({
  title: t('The clock that lies', 'O relógio que mente'),
  scene: t(
    'People want to know at what time something was said. No server has the true time, so the servers compare their clocks every few seconds, agree on a time, and correct themselves towards it.',
    'As pessoas querem saber a que horas algo foi dito. Nenhum servidor tem a hora certa, então eles comparam os relógios a cada poucos segundos, combinam uma hora e se corrigem por ela.',
  ),
  start: t('Read the clocks', 'Ler os relógios'),
  hint: t(
    'Now we will set the clock of server 2 a whole minute ahead.',
    'Agora vamos adiantar o relógio do servidor 2 em um minuto inteiro.',
  ),
  question: t('What happens to the agreed time?', 'O que acontece com a hora combinada?'),
  choices: {
    follow: t('It jumps a minute: the latest clock wins', 'Salta um minuto: vence o relógio mais adiantado'),
    average: t(
      'It moves part of the way, to the average of all clocks',
      'Avança uma parte, até a média de todos os relógios',
    ),
    stay: t('It stays, and server 2 is corrected', 'Não muda, e o servidor 2 é corrigido'),
  },
  why: t(
    'This is the Berkeley algorithm. It averages only the largest group of clocks that are within ten seconds of each other. A clock outside that group has no vote, but is still told how wrong it is. It must not go back, so it runs slowly until the agreed time has caught up.',
    'Este é o algoritmo de Berkeley. Ele tira a média só do maior grupo de relógios que diferem em até dez segundos. Um relógio fora desse grupo não vota, mas fica sabendo o quanto está errado. Como não pode voltar, ele anda devagar até a hora combinada alcançá-lo.',
  ),
})

const detective = (): LessonText => ({
  title: t('Detective', 'Detetive'),
  scene: t(
    'One server will get one of six faults, and you will not be told which. The Lab sends some messages, examines every server, and hands you the clues. Each case is drawn anew. The log and the other pages would give it away, so stay here.',
    'Um servidor vai sofrer uma de seis falhas, e você não saberá qual. O Laboratório envia algumas mensagens, examina cada servidor e lhe entrega as pistas. Cada caso é sorteado de novo. O log e as outras páginas entregariam a resposta, então fique aqui.',
  ),
  start: t('Open a case', 'Abrir um caso'),
  question: t('Which server had which fault?', 'Qual servidor teve qual falha?'),
  choices: null,
  why: t(
    'A dead server refuses connections, and a paused one accepts them but says nothing. One that is cut off answers you, but its file stands still. One with a full disk takes no messages from clients. A slow network shows in late OKs, and a wrong clock only in the clock.',
    'Um servidor morto recusa conexões, e um pausado as aceita, mas não diz nada. Um isolado responde a você, mas o seu arquivo fica parado. Um com o disco cheio não aceita mensagens de clientes. Uma rede lenta aparece em OKs atrasados, e um relógio errado, só no relógio.',
  ),
})

const pausedWorker = (): LessonText => ({
  title: t('The worker who slept', 'O worker que dormiu'),
  scene: t(
    'Ana and Bento are workers, and a queue has one job for them. Whoever takes it gets a lease: the job is theirs for two seconds, or longer if they keep asking. Nobody can tell a dead worker from a slow one, so when a lease runs out, the job goes to the next worker.',
    'Ana e Bento são workers, e uma fila tem uma tarefa para eles. Quem a pega recebe uma reserva: a tarefa é sua por dois segundos, ou mais, se continuar pedindo. Ninguém distingue um worker morto de um lento, então, quando uma reserva expira, a tarefa passa ao próximo.',
  ),
  start: t('Call the workers', 'Chamar os workers'),
  hint: t(
    'Ana will take the job and then fall silent, like a laptop that is closed. Bento will get the same job. Then Ana wakes up and says “done”, just before Bento does.',
    'Ana vai pegar a tarefa e se calar, como um notebook que se fecha. Bento vai receber a mesma tarefa. Então Ana acorda e diz “pronto”, pouco antes de Bento.',
  ),
  question: t('Whose “done” counts?', 'Qual “pronto” vale?'),
  choices: {
    twice: t('Both count: the job is done twice', 'Os dois: a tarefa é concluída duas vezes'),
    first: t('Ana’s, because it comes first; Bento is refused', 'O de Ana, que chega primeiro; Bento é recusado'),
    fenced: t('Bento’s; Ana is refused, although she is first', 'O de Bento; Ana é recusada, embora chegue primeiro'),
  },
  why: t(
    'Every lease has a higher number than the one before, and only a job’s newest lease may finish it. This is called fencing. All servers see Bento’s take before Ana’s finish, so all refuse her. The job is done once, but it ran twice: if it sends an e-mail, give the mail service the job’s id, so that it can tell a repeat.',
    'Cada reserva tem um número maior que o da anterior, e só a reserva mais nova de uma tarefa pode concluí-la. Isso se chama fencing. Todos os servidores veem o take de Bento antes do finish de Ana, e por isso todos a recusam. A tarefa é concluída uma vez, mas rodou duas: se ela envia um e-mail, passe o id da tarefa ao serviço de e-mail, para que ele reconheça a repetição.',
  ),
})

export const lessonTexts = (): LessonText[] => [
  whoWasFirst(),
  heardBeforeSaid(),
  whatOkMeans(),
  loseTheMajority(),
  askTwice(),
  oneNameTwoOwners(),
  lateListener(),
  splitTheBrain(),
  clockThatLies(),
  detective(),
  pausedWorker(),
]
