/** Chooses the long tests for a change. Imports do not show which programs a test starts, so a table says it. */
import { dirname } from 'node:path'
import { mutatedBy, originalOf, suiteOf } from './files.ts'

/** The beginnings of changed paths, each with the beginnings of its tests' names. */
export const TESTS_OF: Readonly<Record<string, readonly string[]>> = {
  'src/amqp/': ['e2e/amqp/', 'e2e/listener/', 'sim/listener/', 'sim/amqp'],
  'src/maintenance/backup/': ['e2e/backup/', 'docker/backup'],
  'src/broker/': ['e2e/processes/', 'e2e/overload/'],
  'src/cli/': ['e2e/commands/', 'e2e/queues/command'],
  'src/client/': ['e2e/clients/', 'e2e/hosts/', 'e2e/queues/', 'e2e/runtimes/node', 'sim/workflows/'],
  'src/run/launcher/': ['e2e/processes/'],
  'src/store/compaction/': ['e2e/storage/', 'sim/cuts', 'sim/year/'],
  'src/cli/course/': ['e2e/commands/conformance'],
  'src/console/': ['e2e/console/', 'docker/lab'],
  'src/core/': ['sim/', 'e2e/faults/'],
  'src/http/gateway/': ['e2e/clients/gateway', 'e2e/overload/gateway', 'e2e/security/'],
  'src/maintenance/new-log/': ['e2e/engines/new-log', 'sim/new-log'],
  'src/run/node/': ['e2e/nodes/', 'e2e/hosts/ansible', 'docker/nodes', 'docker/container'],
  'src/platform/': ['e2e/security/', 'e2e/operating/'],
  'src/protocol/': ['e2e/clients/', 'e2e/overload/'],
  'src/proxy/': ['e2e/processes/', 'e2e/overload/'],
  'src/rabbitmq/': ['e2e/nodes/rabbitmq', 'e2e/hosts/ansible', 'docker/rabbitmq-image'],
  'src/upgrade/': ['e2e/operating/', 'sim/seeds'],
  'src/ref/': ['e2e/processes/'],
  'src/http/rpc/': ['e2e/clients/', 'e2e/amqp/'],
  'src/maintenance/salvage/': ['e2e/salvage/'],
  'src/server/': ['e2e/faults/', 'e2e/engines/', 'e2e/queues/'],
  'src/services/': ['e2e/queues/', 'e2e/operating/old-features', 'sim/queues', 'sim/workflows/', 'sim/year/'],
  'src/store/': ['e2e/storage/', 'e2e/faults/', 'e2e/operating/upgrade', 'sim/year/'],
  'src/run/testing/': ['e2e/clients/temporary'],
  '.ci/hosts/': ['e2e/hosts/'],
  '.ci/runtimes': ['e2e/runtimes/'],
  'chaos/': ['e2e/faults/chaos'],
  'clients/': ['e2e/clients/python', 'e2e/clients/client-package', 'e2e/runtimes/python'],
  'deploy/': ['docker/', 'e2e/operating/alerts', 'e2e/operating/nginx', 'e2e/operating/prometheus'],
  'docs/guide/': ['e2e/clients/guide'],
  'docs/guide/frameworks.md': ['e2e/hosts/'],
  'docs/operate/one-node.md': ['docker/one-node', 'docker/container'],
  'docs/operate/production.md': ['sim/year/'],
  'examples/': ['e2e/clients/examples', 'e2e/queues/orders', 'docker/orders'],
  'examples/outbox/': ['e2e/hosts/postgres'],
  'scripts/': ['e2e/hosts/javascript', 'e2e/operating/first-build', 'e2e/clients/client-package', 'docker/container'],
  'scripts/container': ['docker/rabbitmq-image', 'docker/surroundings'],
  'scripts/release.mjs': ['docker/artifacts'],
  'sim/': ['sim/', 'mutants/'],
  'test/vectors/': ['e2e/operating/upgrade', 'e2e/operating/old-features'],
  Dockerfile: ['docker/'],
  'docker-compose.yml': ['docker/'],
}

/** The file in the checkout that has these tests, or that these mutants change. */
export function sourceOf(name: string): string {
  if (suiteOf(name) === 'mutants') return `src/${mutatedBy(name).replace(/js$/, 'ts')}`
  return suiteOf(name) === 'released' ? 'test/released/exceptions.ts' : `test/${name}.test.ts`
}

/** The tests of the folders in which a file has changed, and the mutants of those folders. */
export function ofFolders(names: readonly string[], paths: readonly string[]): string[] {
  const folders = new Set(paths.filter((path) => !path.endsWith('.test.ts')).map(dirname))
  const beginnings = Object.entries(TESTS_OF).flatMap(([changed, tests]) =>
    paths.some((path) => path.startsWith(changed)) ? tests : [],
  )
  return names.filter(
    (name) => folders.has(dirname(sourceOf(name))) || beginnings.some((one) => originalOf(name).startsWith(one)),
  )
}
