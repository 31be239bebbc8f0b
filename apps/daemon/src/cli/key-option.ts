import { resolve } from 'node:path';
import type { SnapshotKeys } from '@quorate/pki/snapshot-keys';
import type { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import { createLocalSnapshotKeys } from '../modules/cluster-backups/snapshots/context';
import { type ConfigOptions, loadConfigFromOptions, withConfigOptions } from './options';

export type KeyOption = ConfigOptions & { readonly key?: string };

/**
 * Adds the `--key` option, which specifies the key for encrypted backups, and the configuration options to a command.
 */
export const withKeyOption = (command: Command): Command =>
  withConfigOptions(command).option(
    '--key <file>',
    'cluster.key file of the cluster that encrypted the backup (default: the configured cluster key)',
  );

/**
 * Returns the backup decryption keys from `--key`, or from the configured cluster key file.
 * @throws AppError `CONFIG_INVALID` if `--key` is absent and the configuration is invalid.
 */
export const loadSnapshotKeys = async (options: KeyOption): Promise<SnapshotKeys> => {
  const clusterKeyFile =
    options.key === undefined
      ? resolvePaths((await loadConfigFromOptions(options)).config).clusterKeyFile
      : resolve(options.key);
  return createLocalSnapshotKeys({ clusterKeyFile });
};
