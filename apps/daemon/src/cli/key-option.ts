import { resolve } from 'node:path';
import type { SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import { snapshotKeysHere } from '../modules/backup/snapshots/here';
import { type ConfigOptions, loadFrom, withConfigOptions } from './options';

export type KeyOption = ConfigOptions & { readonly key?: string };

/** For a command on files of snapshots: what opens those that are encrypted. */
export const withKeyOption = (command: Command): Command =>
  withConfigOptions(command).option(
    '--key <file>',
    'cluster.key file of the cluster that encrypted the backup (default: the configured cluster key)',
  );

/** The keys that the options name. Throws CONFIG_INVALID when they name none and the configuration cannot be read. */
export const keysOf = async (options: KeyOption): Promise<SnapshotKeys> => {
  const clusterKeyFile =
    options.key === undefined ? resolvePaths((await loadFrom(options)).config).clusterKeyFile : resolve(options.key);
  return snapshotKeysHere({ clusterKeyFile });
};
