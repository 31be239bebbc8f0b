/** Builds the CLI commands that the backup drawer offers for copying. */
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';

export type SnapshotCommand = { readonly label: string; readonly hint: string; readonly text: string };

/**
 * Returns the commands for what the dashboard cannot do, because they must work without a running cluster. File
 * paths use the directory of a replica that has a copy.
 */
export const snapshotCommands = (
  { name, copies, encoding }: Pick<Snapshot, 'name' | 'copies' | 'encoding'>,
  replicas: BackupStatus['replicas'],
): readonly SnapshotCommand[] => {
  const replicaWithCopy = replicas.find(
    ({ replica, dir }) => dir !== '' && copies.some((copy) => copy.replica === replica),
  );
  const file = `${replicaWithCopy?.dir.replace(/\/$/, '') ?? '/var/backups/quorate'}/${name}`;
  const decode = {
    label: 'Command to decode the backup for etcdutl',
    hint: 'run on a host that has the backup file and cluster.key',
    text: `quorated backup decode ${file} --to plain.db`,
  };
  return [
    {
      label: 'Commands to create a new cluster from the backup',
      hint:
        replicaWithCopy === undefined
          ? 'run on a host that has the backup file'
          : `the file is stored on ${replicaWithCopy.replica}`,
      text: `sudo systemctl stop quorated\nsudo quorated restore --from ${file}\nsudo systemctl start quorated`,
    },
    ...(encoding === undefined ? [] : [decode]),
  ];
};
