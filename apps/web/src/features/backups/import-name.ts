import { formatSnapshotName, parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';

/**
 * Returns the name under which an uploaded file is stored. A valid Quorate backup name is kept. Any other name is
 * replaced with one derived from the file's modification time.
 */
export const getImportName = (file: Pick<File, 'name' | 'lastModified'>): string =>
  parseSnapshotTime(file.name) === null ? formatSnapshotName(file.lastModified) : file.name;
