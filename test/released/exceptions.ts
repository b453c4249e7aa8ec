/**
 * The only tests of the newest release that may fail on this build. An entry needs a reason why no correct program could
 * rely on the old result. Without such a reason, mend the product. The list is emptied with each release.
 */

export type Exception = {
  file: string
  test: string
  /** The test must fail with this message, so that the entry hides no other failure. With null, it is not run. */
  message: RegExp | null
  /**
   * The fault is in the release's own library, on a later runtime. The test must pass with this build's library, and may
   * pass on an older runtime.
   */
  isOfOldLibrary?: true
  reason: string
}

export const EXCEPTIONS: readonly Exception[] = [
  {
    file: 'e2e/listener/queues',
    test: 'what is not supported, or is too large, is refused by name',
    message: /406 .*unknown exchange type 'x-consistent-hash'/,
    reason:
      'It expects an unknown type of exchange to close the connection with 503. The declaration is still refused, but closes only its channel, with 406, as in RabbitMQ 4.',
  },
  {
    file: 'e2e/security/passwords',
    test: 'a password protects its queues on every port and route, after a restore and under keys too',
    message: /\+ Set\(17\) \{\s+- Set\(16\) \{\s+15672,\s+\+ +15692,/,
    reason: 'It lists all ports of a container, so that a new one gets its own test. Port 15692 is new.',
  },
  {
    file: 'e2e/nodes/rabbitmqctl',
    test: 'what it cannot do or find is named',
    message: /^set_policy a b/,
    reason: 'It expects set_policy, list_vhosts and purge_queue to be refused as missing. They now exist.',
  },
  {
    file: 'docker/rabbitmq-image',
    test: 'a shell may prepare the node, whose checks work with keys and notice a full disk',
    message: /compasso queues/,
    reason: 'It expects rabbitmqadmin to be refused as missing. It now exists.',
  },
  {
    file: 'docker/rabbitmq-image',
    test: 'a script that would add users starts no node without them',
    message: null,
    reason:
      'It waits for the end of a container whose script has add_user, which was missing. That container now runs, and gets its user.',
  },
  {
    file: 'docker/rabbitmq-image',
    test: "Celery works, Flower shows depths, and RabbitMQ's volume keeps the tasks",
    message: /did not match the regular expression \/COOKIE has no effect\.\*are not read/,
    reason: "It expects the log to warn that RabbitMQ's messages are not read, although its new volume has none.",
  },
  {
    file: 'e2e/backup/secret',
    test: 'after the list of keys was deleted',
    message: /true !== false/,
    reason:
      "It expects a nack for a message to a lost key's binding. That message is now confirmed, and its copy is stored. A nack only asks the publisher to send it again.",
  },
  {
    file: 'e2e/commands/text',
    test: 'the command that keys add suggests can be pasted, whatever the name of the file',
    message: /try it: KEY_FILE='ana'\\''s \$key' .+\/compasso'? channels\n$/,
    reason:
      'It expects the command to print the path of the checkout that has the test, but the command is in another.',
  },
  {
    file: 'e2e/clients/python-package',
    test: 'test_waits.py',
    message: /FAIL: test_steps_under_a_semaphore.*FAIL: test_the_waits_of_a_job_that_cannot_park.*\(failures=2\)/s,
    isOfOldLibrary: true,
    reason: "From Python 3.14 on, the release's library does not see an `async with`, whichever server it uses.",
  },
]
