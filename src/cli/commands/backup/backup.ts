/** `compasso backup` and `compasso restore`. */
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { misuse } from '../../failure.ts'

const BACKUP_HELP = `
It copies a running cluster over the network, with all that was confirmed before it began, and with the keys. A second
run into the same folder copies only what is new. If a run is interrupted, the earlier backup stays good. It needs the
cluster's key, and the backup contains that key. docs/operate/backup.md has the steps for Docker.

Examples:
  ./compasso backup /mnt/backups/compasso
  ./compasso verify --data /mnt/backups/compasso
`

const RESTORE_HELP = `
It installs a backup in DATA_DIR, which must be empty. One host of the cluster is enough: start the others with empty
folders, in any order. With LOG_URL, that log must be empty too. A restore brings back the lines that were erased and
the keys that were removed since the backup. docs/operate/backup.md has the steps for Docker and for several hosts.

Use --new-secret for a rehearsal, and for a backup from before a change of the secret. The cluster then gets the secret
in CLUSTER_SECRET or CLUSTER_SECRET_FILE, or else the key in its folder of keys, or else a random one.

Examples:
  ./compasso restore /mnt/backups/compasso
  DATA_DIR=/tmp/try ./compasso restore --new-secret /mnt/backups/compasso
`

type Options = { json?: true; newSecret?: true }

/** A variable that a script has not set must not stand for the working directory. */
function folderOf(typed: string): string {
  if (typed === '') throw misuse("the backup's folder has an empty name")
  return resolve(typed)
}

export function addBackup(program: Command): void {
  program
    .command('backup')
    .description('Copy a running cluster into a folder.')
    .argument('<directory>', 'a new or empty folder, or an earlier backup of this cluster')
    .option('--json', 'print JSON')
    .addHelpText('after', BACKUP_HELP)
    .action(async (typed: string, { json }: Options) =>
      (await import('./take.ts')).take(folderOf(typed), json === true),
    )
  program
    .command('restore')
    .description('Install a backup in an empty data directory.')
    .argument('<directory>', 'the folder that backup has written')
    .option('--new-secret', "use another secret than the backup's, and retire the backup's keys")
    .option('--json', 'print JSON')
    .addHelpText('after', RESTORE_HELP)
    .action(async (typed: string, { json, newSecret }: Options) =>
      (await import('./restore.ts')).restore(folderOf(typed), json === true, newSecret === true),
    )
}
