/**
 * Checks for `quorated config check` that the daemon can access the files and directories in its configuration. The
 * check uses the sandbox settings of the systemd unit, or the current user's permissions if no unit is installed. It
 * changes nothing.
 */
import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { splitList } from '@quorate/core/text/address';
import { nearestDirectory } from '@quorate/host/disk';
import { AGENT_UNIT, DAEMON_UNIT } from '@quorate/host/systemd';
import {
  type Access,
  type DeniedAccess,
  findBlockingSetting,
  formatDropIn,
  readUnitSandbox,
  type UnitSandbox,
} from '@quorate/host/unit-sandbox';
import { type ConfigProblem, configInvalidError, describeProblem } from '../config/config-problem';
import type { LoadedConfig } from '../config/load-config';
import { resolvePaths } from '../config/paths';
import { toDirFailure } from '../modules/cluster-backups/snapshots/snapshot-dir';

type ConfiguredPath = { readonly key: string; readonly path: string; readonly access: Access };

const listConfiguredPaths = ({ config }: LoadedConfig): readonly ConfiguredPath[] => {
  const { dataDir, etcdDataDir } = resolvePaths(config);
  const hasOwnEtcdDir = config.etcd.data_dir !== undefined;
  const { workers, listeners, cluster_ca: ca } = config;
  const { dir, s3 } = workers.backup;
  const read = (key: string, path: string | undefined): ConfiguredPath[] =>
    path === undefined || path === '' ? [] : [{ key, path, access: 'read' }];
  return [
    { key: 'data_dir', path: dataDir, access: 'write' },
    ...(hasOwnEtcdDir ? [{ key: 'etcd.data_dir', path: etcdDataDir, access: 'write' } as const] : []),
    ...(dir === '' ? [] : [{ key: 'workers.backup.dir', path: dir, access: 'write' } as const]),
    ...splitList(workers.commands).flatMap((path) => read('workers.commands', path)),
    ...read('workers.backup.s3.secret_access_key_path', s3?.secret_access_key_path),
    ...read('workers.backup.s3.ca_file', s3?.ca_file),
    ...read('listeners.public.cert_file', listeners.public.cert_file),
    ...read('listeners.public.key_file', listeners.public.key_file),
    ...read('cluster_ca.cert_file', ca.cert_file),
    ...read('cluster_ca.key_file', ca.key_file),
  ];
};

/**
 * Checks that the configured paths are accessible.
 * @param unitDirectories - The directories in which systemd looks for units.
 * @throws AppError `CONFIG_INVALID`, with the location of each setting and the systemd drop-in that grants access.
 */
export const checkConfiguredPaths = async (
  loaded: LoadedConfig,
  unitDirectories?: readonly string[],
): Promise<void> => {
  const sandbox = await readUnitSandbox(unitDirectories);
  if (sandbox === null) return checkAsCurrentUser(loaded);
  const denied: { readonly problem: ConfigProblem; readonly need: DeniedAccess }[] = [];
  for (const entry of listConfiguredPaths(loaded)) {
    const setting = findBlockingSetting(sandbox, entry.path, entry.access) ?? (await checkOwnership(sandbox, entry));
    if (setting === null) continue;
    const rule = `the systemd service has no ${entry.access} access to this path because ${sandbox.file} sets ${setting}`;
    denied.push({ problem: toConfigProblem(loaded, entry, rule), need: { ...entry, setting } });
  }
  if (denied.length === 0) return;
  const { message, data } = configInvalidError(denied.map(({ problem }) => problem));
  const needs = denied.map(({ need }) => need);
  const dropIn = formatDropIn(needs);
  throw new AppError('CONFIG_INVALID', { message, hint: formatHint(needs, dropIn), data: { ...data, dropIn } });
};

const formatHint = (needs: readonly DeniedAccess[], dropIn: string): string => {
  const writablePaths = [
    ...new Set(needs.flatMap(({ path, access: accessKind }) => (accessKind === 'write' ? [path] : []))),
  ];
  return [
    `Add the following lines to /etc/systemd/system/${DAEMON_UNIT}.d/places.conf, then run "systemctl daemon-reload" and "systemctl restart ${DAEMON_UNIT}".`,
    `A node's agent needs the same lines for data_dir and cluster_ca.cert_file, in ${AGENT_UNIT}.d/places.conf.`,
    ...(writablePaths.length === 0
      ? []
      : [
          `The directories must exist before the unit starts. Create them with: mkdir -p -m 0700 ${writablePaths.join(' ')}`,
        ]),
    '',
    dropIn,
  ].join('\n');
};

/**
 * Returns why file ownership blocks read access, or null. Without capabilities, root can read only its own files and
 * world-readable files.
 */
const checkOwnership = async (
  { readsAll }: UnitSandbox,
  { path, access: accessKind }: ConfiguredPath,
): Promise<string | null> => {
  const stats = readsAll || accessKind === 'write' ? null : await stat(path).catch(() => null);
  const needed = stats?.isDirectory() === true ? 0o005 : 0o004;
  return stats === null || stats.uid === 0 || (stats.mode & needed) === needed
    ? null
    : 'CapabilityBoundingSet= without CAP_DAC_READ_SEARCH, and the path belongs to another user';
};

const toConfigProblem = ({ sources, file }: LoadedConfig, { key, path }: ConfiguredPath, rule: string): ConfigProblem =>
  describeProblem({ key, value: path, rule, isSecret: false }, sources[key] ?? { from: 'default' }, file);

/** Checks the backup directory with the current user's permissions. Without a unit, that user will run the daemon. */
const checkAsCurrentUser = async (loaded: LoadedConfig): Promise<void> => {
  const { dir, enabled } = loaded.config.workers.backup;
  if (dir === '' || !enabled) return;
  const entry: ConfiguredPath = { key: 'workers.backup.dir', path: dir, access: 'write' };
  await access(await nearestDirectory(dir), constants.W_OK | constants.X_OK).catch((error: unknown) => {
    const failure = toDirFailure(error, dir);
    throw configInvalidError(
      [
        toConfigProblem(
          loaded,
          entry,
          `must be a writable directory: ${failure instanceof Error ? failure.message : ''}`,
        ),
      ],
      error,
    );
  });
};
