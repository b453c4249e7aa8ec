/**
 * The only tests of the newest release that may fail on this build. An entry needs the changelog's upgrade step for the
 * break, or a reason why no correct program could rely on the old result. The list is emptied with each release.
 */

type Excuse = { /** The anchor of a heading in CHANGELOG.md. */ step: string } | { reason: string }

type Excused =
  /** No test of the file is run. */
  | { isWhole: true }
  /** The tests must fail with this message, so that the entry hides no other failure. With null, they are not run. */
  | { test: RegExp; message: RegExp | null /** It passes with the release's libraries. */; isOfNewLibraries?: true }
  /** These classes and methods of the files in clients/python/tests are not run. */
  | { cases: Readonly<Record<string, readonly string[]>> }

export type Exception = { file: string } & Excused & Excuse

const PYTHON = 'e2e/clients/python-package'

const PLAIN_STEPS: readonly ({ file: string } & Excused)[] = [
  { file: 'e2e/clients/python-parking', isWhole: true },
  { file: 'e2e/queues/sleepers', isWhole: true },
  { file: 'e2e/queues/workflows', isWhole: true },
  { file: 'e2e/clients/cases', test: /step|parent|replay|deadlock/, message: null },
  { file: 'e2e/clients/temporary', test: /^two clusters at once/, message: null },
  { file: 'e2e/clients/unknown-runtimes', test: /^a job keeps its slot/, message: null },
  { file: 'e2e/hosts/javascript', test: /^a bundle as|^Bun runs jobs/, message: /queue convert/ },
  { file: 'e2e/operating/metrics', test: /^every process serves its metrics/, message: null },
  { file: 'e2e/queues/commands', test: /\bstep\b/, message: null },
  { file: 'e2e/queues/handle', test: /\bsteps\b/, message: null },
  { file: 'e2e/queues/signals', test: /signal|^values from|has waited/, message: null },
  { file: 'e2e/queues/workflow-ids', test: /^retry --dead skips a step/, message: null },
  { file: 'e2e/queues/workflow-ids', test: /^digits are an id/, message: /only workflows have steps/ },
  { file: PYTHON, test: /^test_(past|readme|waits|workflow_cases|workflows)\.py|^Node|^a trace goes/, message: null },
  {
    file: PYTHON,
    cases: {
      'test_aio.py': ['Workers.test_many_workflows_run_at_once_without_threads_and_repeat_no_step'],
      'test_closing.py': ['Threads.test_a_handler_that_is_cut_short_adds_no_step'],
      'test_large.py': [
        'Values.test_a_value_arrives_on_every_way_as_a_small_one',
        'Values.test_nothing_is_uploaded_for_a_full_queue_or_a_duplicate',
        'Values.test_a_step_is_the_same_in_any_order_of_keys',
      ],
      'test_leases.py': [
        'Postponing.test_a_task_postpones_its_job_beside_a_wait',
        'Crashes.test_all_parents_resume_and_new_jobs_begin',
        'Crashes.test_so_do_parents_that_park',
        'Contents.test_a_step_inherits_the_priority_unless_it_has_one',
      ],
      'test_operations.py': ['FairJobs.test_follow_ups_and_schedules_take_names_that_end_and_steps_do_not'],
      'test_queues.py': ['Steps'],
      'test_tracing.py': [
        'Tracing.test_one_trace_goes_through_attempts_steps_in_threads_and_follow_ups',
        'Tracing.test_tasks_that_share_a_request_and_a_batch_keep_their_own_traces',
        'Tracing.test_an_attempt_links_to_its_sender_and_says_how_it_has_ended',
      ],
      'test_values.py': ['Values.test_a_test_of_a_handler_can_make_its_own_job'],
    },
  },
]

const BESIDE_WAITS: readonly ({ file: string } & Excused)[] = [
  { file: 'e2e/queues/workflow-handle', test: /^a wait that has lost a race in an async function/, message: null },
  {
    file: PYTHON,
    cases: {
      'test_workflow_handle.py': [
        'Tasks.test_ordinary_handlers_park',
        'Tasks.__base__.test_a_run_beside_a_wait_is_stored_before_the_workflow_parks',
      ],
    },
  },
  { file: 'e2e/hosts/javascript', test: /^Bun runs and parks workflows/, message: null },
  { file: 'e2e/clients/python-runs', test: /whose signal the other has moved$/, message: null },
  { file: PYTHON, test: /^test_workflow_signals\.py/, message: null },
]

const HELD =
  'It uses HOLD_RULES=1 to get a cluster at level 6, but that variable only keeps the rules of the last release.'

export const EXCEPTIONS: readonly Exception[] = [
  ...PLAIN_STEPS.map((one) => ({ ...one, step: 'steps-in-plain-queues' })),
  ...BESIDE_WAITS.map((one) => ({ ...one, step: 'beside-sleeps-and-waits' })),
  {
    file: PYTHON,
    cases: { 'test_workflow_handle.py': ['Tasks.__base__.test_mistakes_get_errors_that_name_them'] },
    step: 'values-of-workflows',
  },
  {
    file: 'e2e/queues/workflow-handle',
    test: /^a branch that has lost job\.race books nothing/,
    message: /is in no sleep, wait with a time-out, or back-off/,
    isOfNewLibraries: true,
    step: 'cancelled-branches',
  },
  {
    file: PYTHON,
    cases: {
      'test_workflow_handle.py': [
        'Threads.test_a_race_goes_on_while_the_function_of_its_loser_still_runs',
        'Tasks.test_a_run_that_is_cancelled_ends_and_is_stored_with_the_variables_of_its_caller',
      ],
    },
    step: 'cancelled-branches',
  },
  {
    file: PYTHON,
    cases: {
      'test_workflow_handle.py': ['Tasks.test_the_time_limit_cancels_a_function_and_no_failure_of_it_is_recorded'],
    },
    step: 'limits-of-workflows',
  },
  {
    file: PYTHON,
    test: /^test_early_takes\.py/,
    message: null,
    isOfNewLibraries: true,
    reason: "It intercepts the library's requests, and expects a take of its own where the finish takes the next jobs.",
  },
  // Its Node worker has `Promise.race` where its Python worker has `job.race`.
  {
    file: 'e2e/clients/python-runs',
    test: /^no recorded run happens twice/,
    message: /aborted due to timeout/,
    isOfNewLibraries: true,
    step: 'cancelled-branches',
  },
  { file: 'e2e/clients/cases', test: /^a client takes the endpoint/, message: /live: true/, step: 'subscriptions' },
  { file: 'e2e/queues/workers', test: /has died with its lease$/, message: null, step: 'blocking-handlers' },
  {
    file: 'e2e/queues/handle',
    test: /^the commands set, list and delete a schedule/,
    message: /is an abbreviation/,
    step: 'ambiguous-schedules',
  },
  {
    file: PYTHON,
    cases: { 'test_queues.py': ['Handle.test_settings_schedules_and_a_purge_reach_the_servers'] },
    step: 'ambiguous-schedules',
  },
  { file: 'e2e/nodes/single', isWhole: true, step: 'finished-jobs' },
  // A stored message has more fields than a live one.
  { file: 'e2e/queues/handover', test: /^a handover shows/, message: /'hello',\s+\+ +true/, step: 'subscriptions' },
  // The subscription of a removed key ends with an error, instead of falling silent.
  ...[
    { test: /^a removed key loses/, message: /key_refused/ },
    // That error ends the test above before it has removed its second key, so this one would race with the removal.
    { test: /^each port accepts only/, message: null },
  ].map((one) => ({ ...one, file: 'e2e/security/keys', isOfNewLibraries: true as const, step: 'subscriptions' })),
  { file: 'e2e/clients/many-topics', test: /^100,000 topics/, message: null, step: 'subscriptions' },
  { file: 'e2e/security/passwords', isWhole: true, step: 'one-login-for-every-port' },
  { file: 'docker/passwords', isWhole: true, step: 'one-login-for-every-port' },
  {
    file: PYTHON,
    cases: { 'test_values.py': ['Errors.test_a_stored_error_names_its_class_and_its_causes'] },
    step: 'runtimes',
  },
  ...['e2e/listener/like-rabbitmq', 'e2e/listener/like-rabbitmq-4'].map((file) => ({
    file,
    test: /^passwords and permissions$/,
    message: /none, .*check(Exchange|Queue).*: 403/,
    step: 'rabbitmq-4',
  })),
  {
    file: 'e2e/listener/own-queues',
    test: /^each of several refusals in a row/,
    message: /Missing expected rejection/,
    reason: 'It expects the refusal of x-message-deduplication, which RabbitMQ ignores without its plug-in.',
  },
  {
    file: 'docker/rabbitmq-cluster',
    test: /^a volume that has run alone/,
    message: null,
    step: 'replicas-that-cannot-join',
  },
  {
    file: 'e2e/queues/workflow-ids',
    test: /^whatever names a workflow gives its id/,
    message: /queue retry plans trip --from charge/,
    reason: 'It expects the advice that a workflow can only be dropped, but that workflow can be retried with --from.',
  },
  {
    file: 'e2e/queues/workflow-ids',
    test: /^workflows that have left their path/,
    message: null,
    reason: 'It counts the workflows that a command retries, but its worker may have tried them again by itself.',
  },
  { file: 'e2e/nodes/tools', test: /^the script gives each verb/, message: null, reason: 'It reads the source code.' },
  {
    file: 'e2e/nodes/rabbitmqctl',
    test: /^what it cannot do or find is named/,
    message: /Missing expected rejection.*list_connections/,
    reason: 'It expects `list_connections` to be missing.',
  },
  {
    file: 'e2e/queues/command-lives',
    test: /its deletion warns of a replay$/,
    message: /run again/,
    step: 'queues-that-are-made-again',
  },
  {
    file: 'e2e/security/erase-account',
    test: /^what others have written stays/,
    message: /2 !== 3/,
    reason: "It expects a user's erasure to leave the user's own result in a line that it shares with another job.",
  },
  { file: 'e2e/backup/old-copy', test: /without marks$/, message: /true !== false/, reason: HELD },
  { file: 'e2e/security/erase-account', test: /^a password of the first level/, message: null, reason: HELD },
  {
    file: PYTHON,
    cases: {
      'test_gathering.py': ['Gathering.test_a_cluster_below_the_level_is_asked_once_and_gets_single_jobs'],
      'test_large.py': ['Values.test_a_lower_level_is_named'],
      'test_leases.py': ['Postponing.test_on_an_older_cluster_a_job_neither_dies_nor_passes_its_wait'],
      'test_tracing.py': ['Tracing.test_a_cluster_that_knows_no_meta_gets_none'],
    },
    reason: HELD,
  },
  {
    file: PYTHON,
    cases: {
      'test_cases.py': ['Reasons'],
      'test_operations.py': ['OlderServers'],
      'test_results.py': ['Results.test_the_outcomes_are_those_that_an_older_server_gives'],
      'test_rules.py': [
        'Rules.test_busy_is_sent_only_to_servers_that_know_it',
        'Rules.test_a_late_lease_is_extended_at_once_and_no_take_overtakes_that',
        'Rules.test_an_extension_leaves_a_silent_broker',
      ],
    },
    reason: 'They imitate servers from before the release, with which no later library has to work.',
  },
  {
    file: PYTHON,
    cases: { 'test_operations.py': ['Handle.test_a_worker_can_start_before_its_queue'] },
    reason: 'It changes a private constant of the library, which has another name.',
  },
  {
    file: 'e2e/hosts/javascript',
    test: /^Jest without a configuration/,
    message: /Could not resolve .*testing/,
    reason: "It calls a script of the checkout with the path of one of the package's private files.",
  },
  {
    file: 'e2e/nodes/remedies',
    test: /^all advice in the source code is known/,
    message: null,
    reason: 'It reads the source code.',
  },
  {
    file: 'e2e/nodes/transient-routes',
    test: /also to 0\.4\.0 and back/,
    message: null,
    reason: 'It runs 0.4.0 beside this build, but only the last release may run there.',
  },
  {
    file: 'e2e/queues/workflow-handle',
    test: /^with exact payloads, a run gives a Payload/,
    message: /value instanceof Payload/,
    reason:
      'It takes the class `Payload` from a private file of the release, because the library exports only its type.',
  },
  {
    file: 'e2e/clients/copies',
    test: /^instanceof accepts the other copy/,
    message: /ofOldRelease/,
    reason: 'It imitates an error of a library of 0.3.0 or earlier, which had no mark.',
  },
  {
    file: PYTHON,
    cases: { 'test_large.py': ['Workers.test_a_lease_is_extended_during_both_transfers'] },
    reason:
      "It expects a worker to ask for the servers' level before its first take, which is no part of the interface.",
  },
  {
    file: 'docker/container',
    test: /^it works without a volume|^it says why it cannot start/,
    message: /no volume|Missing expected rejection/,
    reason: 'They expect a warning or a refusal for a container without a volume, which the image now declares.',
  },
  {
    file: 'e2e/clients/subscriber-from',
    test: /^subscribers get every/,
    message: /_fp/,
    step: 'request-ids-and-names',
  },
  {
    file: 'e2e/operating/logs',
    test: /^each process logs its own work/,
    message: /waiting for \/clock .+: \/ in the log of server-1/,
    step: 'logs-and-exports',
  },
  {
    file: 'e2e/storage/sizing',
    test: /^a single job writes/,
    message: /^6[01]\d bytes$/,
    reason: 'It takes "about 600 bytes" in the manual for a bound, which the fingerprint of a request just exceeds.',
  },
  {
    file: 'e2e/operating/private-files',
    test: /^DATA_MODE applies to old and new files/,
    message: /file 644/,
    reason: "It takes the claim of a folder's lock for data. That file has only the name of its holder.",
  },
  {
    file: 'docker/rabbitmq-image',
    test: /^Celery works, Flower shows depths/,
    message: /list_queues needs the cluster's key/,
    step: 'one-login-for-every-port',
  },
  {
    file: 'e2e/commands/cli',
    test: /^everyday commands load none/,
    message: /Node says what it loads/,
    reason: "It looks for a package in Node's debug output, and that package is now a part of the commands' bundle.",
  },
  { file: 'e2e/clients/payloads', test: /^every way in stores/, message: /timed out/, step: 'subscriptions' },
  {
    file: 'e2e/commands/clocks',
    test: /^clocks prints its table/,
    message: null,
    reason: 'It expects clocks that agree within a millisecond, which a busy machine cannot promise.',
  },
  {
    file: 'e2e/clients/served',
    test: /^the Python client stays with the broker/,
    message: /No module named 'compasso\._released'/,
    reason: 'It changes a private module of the library.',
  },
  {
    file: 'e2e/commands/text',
    test: /^the command that keys add suggests can be pasted/,
    message: /try it: KEY_FILE='ana'\\''s \$key' .+\/compasso'? channels\n$/,
    reason:
      'It expects the command to print the path of the checkout that has the test, but the command is in another.',
  },
]
