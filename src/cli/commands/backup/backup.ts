/** `compasso backup` and `compasso restore`. */
import type { Command } from 'commander'

const BACKUP_HELP = `
It copies all that was confirmed before it began, and the keys, over the network. A second run into the same folder
copies only what is new. If a run is interrupted, the earlier backup stays good. The backup contains the cluster's key,
unless an administrator's login has made it. docs/operate/backup.md has the steps for Docker.

With --tar, the backup is one file, which is replaced only when the new one is complete and checked. With - for its
name, it goes to the standard output, and needs no disk. A shell's > empties a file before the command runs, so
redirect to a new name, and rename that file if the command has succeeded.

Examples:
  ./compasso backup --tar /mnt/backups/compasso.tar
  docker exec compasso compasso backup --tar - >backup.new && mv backup.new backup.tar
  ./compasso backup /mnt/backups/compasso
  ./compasso verify --data /mnt/backups/compasso
`

const RESTORE_HELP = `
DATA_DIR must be empty. One host of the cluster is enough: start the others with empty folders, in any order. With
LOG_URL, that log must be empty too. A restore brings back the lines that were erased and the keys that were removed
since the backup. docs/operate/backup.md has the steps for Docker and for several hosts.

Use --new-secret for a rehearsal, and for a backup from before a change of the secret. The cluster then gets the secret
in CLUSTER_SECRET or CLUSTER_SECRET_FILE, or else the key in its folder of keys, or else a random one.

Examples:
  ./compasso restore /mnt/backups/compasso.tar
  docker run --rm -v restored:/data -i compasso compasso restore - <backup.tar
  DATA_DIR=/tmp/try ./compasso restore --new-secret /mnt/backups/compasso
`

type Options = { json?: true; tar?: true; newSecret?: true; check?: true }

export function addBackup(program: Command): void {
  program
    .command('backup')
    .description('Copy a running cluster into one file, or into a folder.')
    .argument('<path>', 'a new or empty folder, or an earlier backup of this cluster; with --tar, a file or -')
    .option('--tar', 'write one tar file')
    .option('--json', 'print JSON')
    .addHelpText('after', BACKUP_HELP)
    .action(async (typed: string, { json, tar }: Options) =>
      (await import('./take.ts')).take(typed, tar === true, json === true),
    )
  program
    .command('restore')
    .description('Install a backup in an empty data directory.')
    .argument('<path>', 'the file or folder that backup has written; - for the standard input')
    .option('--new-secret', "use another secret than the backup's, and retire the backup's keys")
    .option('--check', 'write nothing; check that the backup is whole, and fits CLUSTER_SECRET if that is set')
    .option('--json', 'print JSON')
    .addHelpText('after', RESTORE_HELP)
    .action(async (typed: string, { json, newSecret, check }: Options) => {
      if (check) await (await import('./check.ts')).checkRestore(typed, json === true, newSecret === true)
      else await (await import('./restore.ts')).restore(typed, json === true, newSecret === true)
    })
}
