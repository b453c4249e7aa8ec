import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { parseDefinitions } from '../../../src/amqp/listener/definitions/parse.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { RABBITMQ_CONF } from '../../../src/platform/config/rabbitmq-conf.ts'
import { refuseMisspelt } from '../../../src/rabbitmq/settings/misspelt.ts'
import { takeRabbitSettings } from '../../../src/rabbitmq/settings/take.ts'
import { temporaryFolder } from '../../support/temporary.ts'

/** In a variable or a file, `~` stands for the folder. A name that ends in `/` is a folder. */
function take(t: TestContext, files: Record<string, string>, given: Record<string, string> = {}) {
  const folder = temporaryFolder(t)
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, `${name}x`)), { recursive: true })
    if (!name.endsWith('/')) writeFileSync(join(folder, name), text.replace('~', folder))
  }
  const env = Object.fromEntries(Object.entries(given).map(([name, value]) => [name, value.replace('~', folder)]))
  const { notes, settings } = takeRabbitSettings(env, folder)
  return { notes: notes.join('\n'), env, settings }
}

const conf = (...lines: string[]): Record<string, string> => ({ 'rabbitmq.conf': lines.join('\n') })

test("RabbitMQ's files become variables; later files win, and variables win over all", (t) => {
  const files = {
    'rabbitmq.conf': "\uFEFF# ours\r\ndefault_user=a\r\n default_pass = 'p#=q' # why\r\ndefault_vhost = x\r\n",
    'conf.d/1.conf': 'default_user = $(WHO)\nconsumer_timeout = 5 # ms\nmanagement.load_definitions = /d.json',
  }
  const given = { WHO: 'b', RABBITMQ_DEFAULT_VHOST: 'y' }
  assert.deepEqual(take(t, files, given).env, {
    ...given,
    RABBITMQ_DEFAULT_USER: 'b',
    RABBITMQ_DEFAULT_PASS: 'p#=q',
    AMQP_CONSUMER_TIMEOUT_MS: '5',
    AMQP_DEFINITIONS: '/d.json',
  })
  assert.equal(take(t, { pass: 'hush\n' }, { RABBITMQ_DEFAULT_PASS_FILE: '~/pass' }).env.RABBITMQ_DEFAULT_PASS, 'hush')
  for (const key of ['load_definitions', 'definitions.local.path'])
    assert.deepEqual(take(t, { 'rabbitmq.conf': `default_user = guest\n${key} = /d` }).env, { AMQP_DEFINITIONS: '/d' })
})

test('whatever has no effect is named, without its value', (t) => {
  const files = {
    'rabbitmq.conf': 'loopback_users.guest = false\nlisteners.tcp.default = 5672\nssl_options.password = hush',
    'advanced.config': '[{rabbit, [{loopback_users, []}]}, {a, [{b, "hush"}]}].',
    'definitions.json': '{}',
    enabled_plugins: '[rabbitmq_management,rabbitmq_mqtt].',
  }
  const { notes } = take(t, files, { RABBITMQ_OTHER: 'hush' })
  assert.match(notes, /mqtt.*line 3: ssl_options.*advanced.config: a.b.*OTHER.*definitions.json/s)
  assert.doesNotMatch(notes, /hush|rabbitmq_management/)
  assert.deepEqual(take(t, {}), { notes: '', env: {}, settings: new Map() })
})

test('a setting that restricts access, or cannot be read, stops the start', (t) => {
  for (const line of [
    ...['listeners.tcp = none', 'listeners.tcp.1 = 127.0.0.1:5672', 'management.ssl.port = 15671'],
    ...['auth_backends.1 = ldap', 'auth_mechanisms.1 = EXTERNAL', 'ssl_options.fail_if_no_peer_cert = true'],
    ...['loopback_users.guest = true', 'default_permissions.read = ^a', 'definitions.import_backend = https'],
    ...['default_pass =', 'default_pass = $(NONE)', 'default_pass = encrypted:x', 'include a', 'consumer_timeout = 1h'],
  ])
    assert.throws(() => take(t, { 'rabbitmq.conf': line }), /rabbitmq.conf, line 1: /, line)
  assert.throws(() => take(t, { 'rabbitmq.config': '[{rabbit, [{auth_backends, [ldap]}]}].' }), /auth_backends/)
  assert.throws(() => take(t, { 'rabbitmq.config': '[{rabbit, [{default_pass, <<"x">>}' }), /expected Erlang terms/)
  assert.throws(() => take(t, { 'advanced.config': '[{rabbit, [{default_pass, {encrypted, "x"}}]}].' }), /default_pass/)
  assert.throws(() => take(t, { 'advanced.config': '[{rabbit, [{tcp_listeners, [{"::1", 1}]}]}].' }), /open access/)
  assert.throws(() => take(t, { 'advanced.config': '[{rabbit, [{loopback_users, [<<"a">>]}]}].' }), /open access/)
  assert.throws(() => take(t, conf('default_user = a', 'default_permissions.read = (')), /line 2: /)
  assert.throws(() => take(t, {}, { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-rabbit tcp_listeners []' }), /tcp_listeners/)
  assert.throws(() => take(t, { pass: '\n' }, { RABBITMQ_DEFAULT_PASS_FILE: '~/pass' }), /is empty/)
  take(t, { 'rabbitmq.conf': 'listeners.tcp = none' }, { LISTENER_CERT_FILE: 'cert.pem' })
})

test('a value may come from a file, another key or a variable, and other files may be included', (t) => {
  const files = {
    ...conf(
      'default_pass = $(< secrets/mq )',
      'default_user = lost',
      'include more/*.conf',
      'default_vhost = $(WHERE)',
    ),
    'secrets/mq': '\uFEFFhush\r\n',
    'more/1.conf': "default_user = '''\nit's#1\n''' # why\ndefault_permissions.read = ^$(default_vhost)\\.",
    'conf.d/1.conf': "default_users.App.password = a\ndefault_users.app.password = b\ndefault_users.app.read = ''",
  }
  const { env } = take(t, files, { WHERE: 'shop' })
  assert.deepEqual([env.RABBITMQ_DEFAULT_USER, env.RABBITMQ_DEFAULT_PASS], ["it's#1", 'hush'])
  const { permissions, entries } = loadConfig(env).amqpDefaults.conf!
  assert.deepEqual(permissions, { read: '^shop\\.' })
  assert.deepEqual(
    entries!.users.map(({ name, password }) => `${name}:${password}`),
    ['App:a', 'app:b'],
  )
  assert.equal(entries!.permissions.at(-1)!.read, '')
})

test('a value may name a variable that rabbitmq-env.conf exports, or that the container has dropped', (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'rabbitmq.conf'), 'cluster_name = $(TEAM)-$(LOG_LEVEL)')
  writeFileSync(join(folder, 'rabbitmq-env.conf'), 'export TEAM=shop')
  const { settings } = takeRabbitSettings({}, folder, { LOG_LEVEL: 'notice' })
  assert.equal(settings.get('cluster_name')?.value, 'shop-notice')
})

test('what cannot be resolved stops the start, and no message quotes a secret', (t) => {
  for (const [line, message] of [
    ['default_users.app.password = hush$(SECRET)', /\$\(SECRET\), which is neither a key nor a variable/],
    ['default_permissions.read = ^$(EMPTY).*', /\$\(EMPTY\), which is empty/],
    ['default_pass = a$(hush)', /a name in/],
    ['cluster_name = $(constructor)', /neither a key/],
    ['cluster_name = $(LOOP)', /refers to itself/],
    ['default_pass = $(<none)', /none cannot be read/],
    ['default_pass = $(<empty)', /default_pass is empty/],
    ["default_pass = ''", /default_pass is empty/],
    ["default_pass = 'hush' 1", /only a comment may follow/],
    ['default_pass =\u00A0hush', /no-break space/],
    ['include rabbitmq.conf', /includes itself/],
    ['include none.conf', /does not exist/],
    ['default_users.app.password = encrypted:hush', /empty or encrypted/],
    ['default_users.app.password = hush\ndefault_users.app.read = (', /cannot be defined/],
    ['prometheus.authentication.enabled = yes', /true or false/],
    ['loopback_users = guest', /open access/],
  ] as const) {
    const start = () =>
      take(t, { ...conf("motd_file = '''a\nb'''", line), empty: '\n' }, { EMPTY: '', LOOP: '$(LOOP)' })
    assert.throws(start, message, line)
    assert.throws(start, ({ message: text }: Error) => /conf, line 3: /.test(text) && !text.includes('hush'), line)
  }
})

test('every slip in a key that restricts access or forms a cluster stops the start', (t) => {
  const keys = `default_user default_pass default_permissions.read default_users.$.password default_users.$.write
    load_definitions definitions.local.path loopback_users.$ auth_backends.$ auth_mechanisms.$ listeners.tcp
    ssl_options.fail_if_no_peer_cert management.ssl.port management.tcp.ip management.disable_basic_auth
    prometheus.authentication.enabled prometheus.tcp.ip cluster_formation.peer_discovery_backend
    cluster_formation.classic_config.nodes.$`
  for (const key of keys.split(/\s+/))
    for (const { 0: letter, index } of key.matchAll(/[a-z_]/g))
      for (const instead of ['', 'x', letter + letter, letter === '_' ? '-' : letter.toUpperCase()]) {
        const slip = (key.slice(0, index) + instead + key.slice(index + 1)).replace('$', 'a')
        assert.throws(() => refuseMisspelt({ key: slip, value: '', where: 'here' }), /RabbitMQ has no key/, slip)
      }
  assert.throws(() => take(t, conf('loopback_user.shop = true')), /line 1: RabbitMQ has no key loopback_user.shop/)
  assert.match(take(t, conf('hartbeat = 5', 'mqtt.default_user = a')).notes, /hartbeat has no effect\n.*plug-in/)
})

test("RabbitMQ 4.4's lists of ports count, and TLS beside a plain management port stops nothing", (t) => {
  const portsOf = (...lines: string[]): string =>
    String(loadConfig(take(t, conf(...lines)).env).amqpDefaults.conf?.ports)
  const tls = ['management.ssl.port = 15671', 'management.ssl.ip = 10.0.0.1']
  assert.equal(portsOf('management.listeners.tcp.1 = 80', 'management.listeners.ssl.1 = 443'), 'http,80')
  assert.equal(portsOf('management.tcp.port = 80', ...tls), 'http,80')
  assert.match(take(t, conf('management.tcp.port = 15672', tls[0]!)).notes, /^.*no TLS without LISTENER_CERT_FILE$/)
  assert.throws(() => portsOf('management.listeners.ssl.1 = 443'), /allows only TLS/)
  assert.throws(() => portsOf('management.listeners.tcp.1 = 127.0.0.1:80'), /open access/)
  assert.throws(() => portsOf('http_dispatch.auth_backends.1 = ldap'), /open access/)
  const onlyLocal = conf('listeners.tcp = none', 'listeners.ssl.1 = 127.0.0.1:5671')
  assert.throws(() => take(t, onlyLocal, { LISTENER_CERT_FILE: 'cert.pem' }), /names one address/)
  const metricsPort = (value: string) => take(t, conf(`prometheus.listeners.tcp.1 = ${value}`)).env.AMQP_PROMETHEUS_PORT
  assert.deepEqual([':::9419', '127.0.0.1:9419'].map(metricsPort), ['9419', 'off'])
})

test('the files count that RabbitMQ reads, in its order', (t) => {
  const userOf = (files: Record<string, string>, given = {}) => take(t, files, given).env.RABBITMQ_DEFAULT_USER
  const old = { 'rabbitmq.config': '[{rabbit, [{default_user, <<"old">>}]}].' }
  assert.equal(userOf({ ...old, 'conf.d/1.conf': 'default_user = lost' }), 'old')
  assert.match(take(t, { ...old, ...conf('heartbeat = 5') }).notes, /rabbitmq.conf has no effect beside/)
  assert.throws(() => userOf({ ...old, ...conf('default_user = new') }), /keep one of them/)
  const more = { 'more/1.conf': 'default_user = a', 'more/2.cfg': 'default_user = b' }
  for (const [pattern, user] of Object.entries({ more: 'b', 'more/*.conf': 'a', 'more/2.cfg': 'b' }))
    assert.equal(userOf(more, { RABBITMQ_CONFIG_FILES: `~/${pattern}` }), user)
  for (const script of [
    '. /etc/mq.sh',
    '[ -e /a ] && source /a',
    'SERVER_START_ARGS="$(cat /a)"',
    'SERVER_ERL_ARGS=$MORE',
  ])
    assert.throws(() => userOf({ 'rabbitmq-env.conf': script }, { MORE: '-rabbit default_user a' }), /restrict access/)
  assert.equal(userOf({ 'rabbitmq-env.conf': 'RABBITMQ_DEFAULT_USER=a\nDEFAULT_USER=lost' }), 'a')
})

test('Erlang terms mean what they mean to Erlang, and a list replaces that of rabbitmq.conf', (t) => {
  const terms = (text: string, application = 'rabbit') => ({ 'advanced.config': `[{${application}, [${text}]}].` })
  const passwordOf = (term: string) => take(t, terms(`{default_pass, ${term}}`)).env.RABBITMQ_DEFAULT_PASS
  assert.equal(passwordOf(String.raw`<<"a\s\x41\101\.\\" "b", 99, $d, 16#65>>`), 'a AA.\\bcde')
  assert.throws(() => passwordOf('Secret'), /expected Erlang terms/)
  assert.throws(() => passwordOf('<<>>'), /is empty/)
  const both = conf('auth_backends.1 = ldap', 'auth_backends.2 = internal')
  assert.throws(() => take(t, { ...both, ...terms('{auth_backends, [ldap]}') }), /open access/)
  assert.throws(() => take(t, terms('{disable_basic_auth, true}', 'rabbitmq_management')), /open access/)
  assert.deepEqual(take(t, terms('{load_definitions, none}', 'rabbitmq_management')).env, {})
  const metrics = terms('{authentication, [{enabled, true}]}', 'rabbitmq_prometheus')
  assert.equal(take(t, metrics).env.AMQP_PROMETHEUS_ACCESS, 'login')
  assert.throws(() => take(t, {}, { RABBITMQ_SERVER_START_ARGS: '-config /etc/more' }), /restrict access/)
})

test('a guest who is kept to loopback stops the start only if that user could log in', (t) => {
  const start = (names: string[], given = {}) => {
    const users = JSON.stringify({ users: names.map((name) => ({ name })) })
    return take(t, { 'rabbitmq.conf': 'loopback_users.guest = true', users }, { AMQP_DEFINITIONS: '~/users', ...given })
  }
  assert.equal(start(['app']).env[RABBITMQ_CONF], '{"refusesGuest":true}')
  assert.throws(() => start([]), /open access/)
  assert.throws(() => start(['app', 'guest']), /open access/)
  assert.throws(() => start(['app'], { RABBITMQ_DEFAULT_PASS: 'hush' }), /open access/)
})

test('a setting that Compasso lacks starts, and its note says what differs', (t) => {
  for (const [line, note] of [
    ['listeners.ssl.default = 5671', /no TLS without LISTENER_CERT_FILE/],
    ['channel_max = 10', /own limits/],
    ['message_interceptors.incoming.set_header_timestamp.overwrite = true', /No timestamp/],
    ['default_queue_type = stream', /neither classic nor quorum/],
    ['max_message_size = 134217728', /from 1 to 16777216/],
    ['heartbeat = 1m', /whole number/],
  ] as const) {
    const { notes, env } = take(t, conf(line))
    assert.match(notes, note)
    assert.deepEqual(env, {})
  }
})

test("the settings' ports are opened too, unless a variable of Compasso names the port", (t) => {
  const files = conf(
    ...['listeners.tcp.1 = :::5673', 'listeners.tcp.2 = 5672', 'management.tcp.port = 80', 'listeners.ssl.1 = 5671'],
  )
  const portsWith = (given: Record<string, string>): string =>
    String(loadConfig({ [RABBITMQ_CONF]: take(t, files, given).env[RABBITMQ_CONF] }).amqpDefaults.conf?.ports)
  assert.equal(portsWith({ RABBITMQ_NODE_PORT: '5674' }), 'amqp,5673,http,80,amqp,5674')
  assert.equal(portsWith({ RABBITMQ_NODE_PORT: 'tcp://10.0.0.1:1', AMQP_MANAGEMENT_PORT: 'off' }), 'amqp,5673')
  assert.equal(portsWith({ AMQP_PORT: '5675' }), 'http,80')
  assert.equal(portsWith({ LISTENER_CERT_FILE: 'cert.pem' }), 'amqp,5671')
})

test('further ways to log in stop nothing, but a further condition does, and so does a shovel', (t) => {
  const terms = (text: string): Record<string, string> => ({ 'advanced.config': `[${text}].` })
  assert.match(take(t, conf('auth_backends.1 = ldap', 'auth_backends.2 = internal')).notes, /only back end/)
  assert.match(take(t, terms("{rabbit, [{auth_mechanisms, ['EXTERNAL', 'PLAIN']}]}")).notes, /only mechanisms/)
  take(
    t,
    terms('{rabbitmq_mqtt, [{default_user, <<"a">>}, {tcp_listeners, [1883]}]}, {rabbitmq_shovel, [{shovels, []}]}'),
  )
  assert.throws(() => take(t, conf('auth_backends.1.authn = internal', 'auth_backends.1.authz = ldap')), /open access/)
  assert.throws(() => take(t, terms('{rabbit, [{auth_backends, [{internal, ldap}]}]}')), /restrict access/)
  assert.throws(() => take(t, terms('{rabbitmq_shovel, [{shovels, [{a, []}]}]}')), /does not have shovels/)
  const { env } = take(
    t,
    terms('{rabbit, [{default_user, <<"a">>}, {default_permissions, [<<"^a">>, <<".*">>, <<"">>]}]}'),
  )
  assert.deepEqual(loadConfig(env).amqpDefaults.conf?.permissions, { configure: '^a', read: '' })
})

test("a file's content decides its format, and rabbitmq-env.conf may assign variables", (t) => {
  const [plain, terms] = ['# ours\ndefault_user = a', '[{rabbit, [{default_user, <<"a">>}]}].']
  for (const text of [plain, terms]) {
    for (const name of ['rabbitmq.conf', 'rabbitmq.config'])
      assert.deepEqual(take(t, { [name]: text }).env, { RABBITMQ_DEFAULT_USER: 'a' })
    const script = '# ours\r\nCONFIG_FILE="~/own.cfg"\r\nexport RABBITMQ_NODENAME=a@b # why\r\nDEFAULT_PASS=lost\r\n'
    const { env } = take(t, { 'own.cfg': text, 'rabbitmq-env.conf': script }, { RABBITMQ_DEFAULT_PASS: 'p' })
    assert.deepEqual([env.RABBITMQ_DEFAULT_USER, env.RABBITMQ_DEFAULT_PASS, env.RABBITMQ_NODENAME], ['a', 'p', 'a@b'])
  }
  assert.deepEqual(take(t, { 'rabbitmq-env.conf': 'NODENAME="rabbit@$(hostname -s)"' }).env, {})
  for (const line of ['NODE_IP_ADDRESS=127.0.0.1', 'NODE_IP_ADDRESS=$OWN'])
    assert.throws(() => take(t, { 'rabbitmq-env.conf': line }), /NODE_IP_ADDRESS.* access/)
})

test('Erlang terms are read, in files and in arguments', (t) => {
  const text = `%% {default_user, <<"old">>}\r\n[{rabbit, [{loopback_users, []}, {tcp_listeners, [5672, {"::", 5672}]},
    {default_user, <<"a%b"/utf8>>}, {default_pass, <<"p\\"q">>}, {consumer_timeout, 3_600_000}, {log, #{a => 0.5}},
    {cluster_nodes, {['rabbit@a', rabbit@b], disc}}]},
    {rabbitmq_management, [{listener, [{port, 15672}, {ssl, false}]}, {load_definitions, "/d.json"}]}].`
  for (const name of ['rabbitmq.config', 'advanced.config']) {
    const { env, settings } = take(t, { [name]: text })
    assert.deepEqual(env, {
      RABBITMQ_DEFAULT_USER: 'a%b',
      RABBITMQ_DEFAULT_PASS: 'p"q',
      AMQP_CONSUMER_TIMEOUT_MS: '3600000',
      AMQP_DEFINITIONS: '/d.json',
    })
    assert.equal(settings.get('cluster_formation.classic_config.nodes.2')?.value, 'rabbit@b')
  }
  const off = { ...conf('consumer_timeout = 5'), 'advanced.config': '[{rabbit, [{consumer_timeout, undefined}]}].' }
  assert.equal(take(t, off).env.AMQP_CONSUMER_TIMEOUT_MS, '0')

  for (const path of ['"/a-b/d.json"', '\\"/a-b/d.json\\"', `'"/a-b/d.json"'`, '/a-b/d.json'])
    for (const application of ['rabbit', 'rabbitmq_management']) {
      const words = `+S 2 -rabbit log_levels [{connection, error}] consumer_timeout 7 -${application} load_definitions ${path} -setcookie hush`
      const { env, settings, notes } = take(t, {}, { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: words })
      assert.deepEqual([env.AMQP_DEFINITIONS, env.AMQP_CONSUMER_TIMEOUT_MS], ['/a-b/d.json', '7'], words)
      assert.equal(settings.get('-setcookie')?.value, 'hush')
      assert.equal(notes, 'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: rabbit.log_levels has no effect')
    }
})

test("Docker's folder in place of a missing file stops only a start that would let guest in", (t) => {
  for (const name of ['rabbitmq.conf', 'conf.d/1.conf', 'rabbitmq.config', 'advanced.config', 'enabled_plugins'])
    assert.match(take(t, { [`${name}/`]: '' }).notes, /^\S+ is skipped, because it is an empty folder.*$/)
  const missing = (...lines: string[]): Record<string, string> => ({ ...conf(...lines), 'd.json/': '' })
  const byVariable = take(t, missing('load_definitions = ~/d.json'), { RABBITMQ_DEFAULT_USER: 'a' })
  assert.deepEqual(byVariable.env, { RABBITMQ_DEFAULT_USER: 'a' })
  assert.match(byVariable.notes, /^.*no definitions are loaded.*$/)
  assert.deepEqual(take(t, missing('load_definitions = ~/d.json', 'default_user = a')).env, byVariable.env)
  assert.deepEqual(take(t, missing('management.load_definitions = ~/d.json')).env, {})
  assert.throws(() => take(t, missing('load_definitions = ~/d.json')), /empty folder, so no user is defined/)
  assert.throws(() => take(t, { 'rabbitmq.conf/a': '' }), /is a folder/)
})

test('default_queue_type is that of the virtual hosts without their own', (t) => {
  const { amqpDefaults } = loadConfig(take(t, conf('default_queue_type = quorum')).env)
  const vhosts = [{ name: 'a' }, { name: 'b', default_queue_type: 'classic' }]
  const types = [...parseDefinitions({ vhosts }, amqpDefaults).vhosts].map(([name, one]) => [name, one.prefersQuorum])
  assert.deepEqual(Object.fromEntries(types), { '/': true, a: true, b: false })
})

test('default users and policies reach the virtual hosts that they match, and no policy reaches old messages', (t) => {
  const files = {
    ...conf(
      ...['default_users.Ana\\.B.password = hush', 'default_users.Ana\\.B.vhost_pattern = ^sh'],
      ...['default_policies.operator.a.message_ttl = 1h30m', 'default_policies.operator.a.queue_pattern = ^q'],
      ...['default_users.bad.tags = monitoring', 'default_policies.operator.b.expires = x'],
    ),
    'old/server-1/cluster.json': '{"cluster":"abc-r17"}',
    'new/server-1/cluster.json': '{"cluster":"abc-r18"}',
  }
  for (const DATA_DIR of ['~/new', '~/empty']) {
    const { env, notes } = take(t, files, { DATA_DIR, RABBITMQ_DEFAULT_VHOST: 'shop' })
    const { users, vhosts, problems } = parseDefinitions({}, loadConfig(env).amqpDefaults)
    assert.deepEqual(problems, [])
    assert.deepEqual([...users.keys(), ...users.get('Ana.B')!.permissions.keys()], ['Ana.B', 'shop'])
    for (const { policies } of vhosts.values())
      assert.deepEqual(
        policies.map((one) => [one.isOperators, one.matches('a'), one.arguments]),
        [[true, false, { 'x-message-ttl': 5_400_000 }]],
      )
    assert.match(notes, /^.*default_users.bad has no effect.*\n.*operator.b has no effect.*$/)
    assert.doesNotMatch(notes, /hush/)
  }
  for (const given of [{ DATA_DIR: '~/old' }, { DATA_DIR: '~/empty', PEERS: 'a,b,c' }] as Record<string, string>[]) {
    const { env, notes } = take(t, files, { ...given, RABBITMQ_DEFAULT_VHOST: 'shop' })
    const { users, vhosts } = parseDefinitions({}, loadConfig({ ...env, PEERS: '' }).amqpDefaults)
    assert.deepEqual([[...users.keys()], [...vhosts.values()].flatMap(({ policies }) => policies)], [['Ana.B'], []])
    assert.match(notes, /operator.a has no effect/)
  }
})

test('the names of queues are open to a scrape only if the settings ask for the plug-in, and ACCESS is not set', (t) => {
  const metrics = (files: Record<string, string>, given = {}): string =>
    Object.values(loadConfig(take(t, files, { AMQP_PORT: '5672', ...given }).env).prometheus).join()
  const enabled = { enabled_plugins: '[rabbitmq_management,rabbitmq_prometheus].' }
  const perObject = conf('prometheus.return_per_object_metrics = true', 'prometheus.tcp.port = 9419')
  assert.equal(metrics({}), ',totals,false')
  assert.equal(metrics(enabled), ',open,false')
  assert.equal(metrics(enabled, { ACCESS: 'keys' }), ',totals,false')
  assert.equal(metrics({ ...enabled, ...conf('prometheus.authentication.enabled = true') }), ',login,false')
  assert.equal(metrics(perObject), '9419,open,true')
  assert.equal(metrics(perObject, { AMQP_PROMETHEUS_PORT: '9000', AMQP_PROMETHEUS_ACCESS: 'login' }), '9000,login,true')
  for (const line of ['prometheus.tcp.ip = 127.0.0.1', 'prometheus.tcp.listener = none'])
    assert.equal(take(t, conf(line, 'prometheus.tcp.port = 9419')).env.AMQP_PROMETHEUS_PORT, 'off')
  assert.match(take(t, conf('prometheus.tcp.port = 99999')).notes, /is not a port/)
})

test('the listener learns whether the plug-in for deduplication is enabled, and the variable replaces the file', (t) => {
  const isEnabled = (enabled_plugins: string, given = {}): boolean =>
    loadConfig(take(t, { enabled_plugins }, given).env).amqpDefaults.conf?.enablesDeduplication === true
  const list = "[rabbitmq_management,\r\n 'rabbitmq_message_deduplication']."
  assert.equal(isEnabled(list), true)
  assert.equal(isEnabled('% [rabbitmq_message_deduplication].'), false)
  assert.equal(isEnabled(list, { RABBITMQ_ENABLED_PLUGINS: 'rabbitmq_management' }), false)
  assert.equal(isEnabled('', { RABBITMQ_PLUGINS: 'rabbitmq_top, rabbitmq_message_deduplication' }), true)
  assert.throws(() => isEnabled('[rabbitmq_top\n# rabbitmq_prometheus\n].'), /enabled_plugins: expected a list/)
})

test("Bitnami's login counts unless it is evidently an application's, or another one is given", (t) => {
  const login = (given: Record<string, string>, files: Record<string, string> = {}): string => {
    const { env, notes } = take(t, files, given)
    assert.doesNotMatch(notes, /hush/)
    const isNoted = /RABBITMQ_PASSWORD has no effect, because/.test(notes)
    return [env.RABBITMQ_DEFAULT_USER, env.RABBITMQ_DEFAULT_PASS, env.RABBITMQ_DEFAULT_VHOST, isNoted].join()
  }
  const app = { RABBITMQ_USERNAME: 'app', RABBITMQ_PASSWORD: 'hush', RABBITMQ_VHOST: 'shop' }
  const evident = { BITNAMI_APP_NAME: 'rabbitmq' }
  assert.equal(login(app), 'app,hush,shop,false')
  const old = { 'old/server-1/cluster.json': '{"cluster":"abc-r17"}' }
  assert.equal(login({ ...app, DATA_DIR: '~/old' }, old), 'app,hush,shop,false')
  assert.equal(login({ RABBITMQ_PASSWORD_FILE: '~/pass' }, { pass: '\uFEFFhush\r\n' }), 'user,hush,,false')
  assert.equal(login({ ...evident, RABBITMQ_USERNAME: 'app' }), ',,,false')
  assert.equal(login({ ...app, ...evident, RABBITMQ_DEFAULT_USER: 'a', RABBITMQ_DEFAULT_PASS: 'b' }), 'a,b,,true')
  assert.equal(login({ ...app, COMPASSO_STARTED_BY_SCRIPT: '1' }), ',,,true')
  assert.equal(login({ RABBITMQ_USER: 'app', RABBITMQ_PASSWORD: 'hush' }), ',,,true')
  assert.equal(login({ RABBITMQ_USERNAME: 'guest', RABBITMQ_PASSWORD: 'guest' }), ',,,true')
  const ofChart = conf('default_user = chart', 'default_pass = CHANGEME')
  assert.equal(login(app, ofChart), 'chart,CHANGEME,,true')
  assert.equal(login({ ...evident, RABBITMQ_PASSWORD: 'hush' }, ofChart), 'chart,hush,,false')
  const loading = { ...app, ...evident, RABBITMQ_LOAD_DEFINITIONS: 'yes', RABBITMQ_DEFINITIONS_FILE: '~/d.json' }
  assert.equal(login(loading, { 'd.json': '{"users":[{"name":"app","password":"x"}]}' }), ',,shop,true')
  assert.equal(login(loading, { 'd.json': '{"queues":[]}' }), 'app,hush,shop,false')
  assert.match(take(t, {}, loading).notes, /RABBITMQ_LOAD_DEFINITIONS has no effect, because .*d.json is no file/)
  assert.throws(
    () => login({ RABBITMQ_PASSWORD_FILE: '~/pass' }, { pass: '\n' }),
    /RABBITMQ_PASSWORD_FILE: .* is empty/,
  )
  assert.throws(() => login({ RABBITMQ_PASSWORD_FILE: '~/none' }), /cannot be read/)
  assert.deepEqual(
    take(t, {}, { RABBITMQ_NODE_PORT_NUMBER: '5673' }).settings.get('listeners.tcp.default')?.value,
    '5673',
  )
})
