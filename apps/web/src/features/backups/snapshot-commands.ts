/** What else can be done with a snapshot, as commands to be carried to a host. Pure. */
import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';

export type SnapshotCommand = { readonly label: string; readonly hint: string; readonly text: string };

/** In the order in which somebody would do it: look, compare, restore. The directory is that of a replica that has the file. */
export const snapshotCommands = (
  { name, copies, encoding }: Pick<Snapshot, 'name' | 'copies' | 'encoding'>,
  replicas: BackupStatus['replicas'],
): readonly SnapshotCommand[] => {
  const holder = replicas.find(({ replica, dir }) => dir !== '' && copies.some((copy) => copy.replica === replica));
  const file = `${holder?.dir.replace(/\/$/, '') ?? '/var/backups/quorate'}/${name}`;
  const decode = {
    label: 'Command to decode the backup for etcdutl',
    hint: 'run on a host that has the backup file and cluster.key',
    text: `quorated backup decode ${file} --to plain.db`,
  };
  return [
    {
      label: 'Command to browse the backup',
      hint: 'run on any computer with the quorate CLI',
      text: `quorate backup browse ${name}`,
    },
    {
      label: 'Command to compare the backup with the live data',
      hint: 'run on any computer with the quorate CLI',
      text: `quorate backup diff ${name}`,
    },
    {
      label: 'Command to preview a cluster restore',
      hint: 'dry run; connect to a replica that has the backup',
      text: `quorate restore plan ${name}`,
    },
    {
      label: 'Commands to create a new cluster from the backup',
      hint: holder === undefined ? 'run on a host that has the backup file' : `the file is stored on ${holder.replica}`,
      text: `sudo systemctl stop quorated\nsudo quorated restore --from ${file}\nsudo systemctl start quorated`,
    },
    ...(encoding === undefined ? [] : [decode]),
  ];
};
