/** Whether the service could use the directories and files that a configuration names: as its unit lets it, else as whoever asks. Changes nothing. */
import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { itemsIn } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { nearestDirectory } from '@quorate/host/disk';
import { UNIT } from '@quorate/host/systemd';
import {
  type Access,
  dropInFor,
  type Need,
  readUnitSandbox,
  refusalOfUnit,
  type UnitSandbox,
} from '@quorate/host/unit-sandbox';
import { type ConfigProblem, configInvalid, describeProblem } from '../config/config-problem';
import type { LoadedConfig } from '../config/load-config';
import { resolvePaths } from '../config/paths';
import { toDirFailure } from '../modules/backup/snapshots/snapshot-dir';

type Place = { readonly key: string; readonly path: string; readonly access: Access };

const placesIn = ({ config }: LoadedConfig): readonly Place[] => {
  const { dataDir, etcdDataDir } = resolvePaths(config);
  const hasOwnEtcdDir = config.etcd.data_dir !== undefined;
  const { workers, listeners, cluster_ca: ca } = config;
  const { dir, s3 } = workers.backup;
  const read = (key: string, path: string | undefined): Place[] =>
    path === undefined || path === '' ? [] : [{ key, path, access: 'read' }];
  return [
    { key: 'data_dir', path: dataDir, access: 'write' },
    ...(hasOwnEtcdDir ? [{ key: 'etcd.data_dir', path: etcdDataDir, access: 'write' } as const] : []),
    ...(dir === '' ? [] : [{ key: 'workers.backup.dir', path: dir, access: 'write' } as const]),
    ...itemsIn(workers.pools).flatMap((path) => read('workers.pools', path)),
    ...itemsIn(workers.commands).flatMap((path) => read('workers.commands', path)),
    ...read('workers.backup.s3.secret_access_key_path', s3?.secret_access_key_path),
    ...read('workers.backup.s3.ca_file', s3?.ca_file),
    ...read('listeners.public.cert_file', listeners.public.cert_file),
    ...read('listeners.public.key_file', listeners.public.key_file),
    ...read('cluster_ca.cert_file', ca.cert_file),
    ...read('cluster_ca.key_file', ca.key_file),
  ];
};

/** Throws CONFIG_INVALID, with file and line, and with the drop-in that the unit needs. `unitDirectories`: where systemd looks for units. */
export const checkPlaces = async (loaded: LoadedConfig, unitDirectories?: readonly string[]): Promise<void> => {
  const sandbox = await readUnitSandbox(unitDirectories);
  if (sandbox === null) return checkForMe(loaded);
  const found: { readonly problem: ConfigProblem; readonly need: Need }[] = [];
  for (const place of placesIn(loaded)) {
    const why = refusalOfUnit(sandbox, place.path, place.access) ?? (await refusalOfOwner(sandbox, place));
    if (why === null) continue;
    const rule = `the systemd service has no ${place.access} access to this path because ${sandbox.file} sets ${why}`;
    found.push({ problem: problemAt(loaded, place, rule), need: { ...place, why } });
  }
  if (found.length === 0) return;
  const { message, data } = configInvalid(found.map(({ problem }) => problem));
  const needs = found.map(({ need }) => need);
  const dropIn = dropInFor(needs);
  throw new AppError('CONFIG_INVALID', { message, hint: howTo(needs, dropIn), data: { ...data, dropIn } });
};

const howTo = (needs: readonly Need[], dropIn: string): string => {
  const made = [...new Set(needs.flatMap(({ path, access: wanted }) => (wanted === 'write' ? [path] : [])))];
  return [
    `Add the following lines to /etc/systemd/system/${UNIT}.d/places.conf, then run "systemctl daemon-reload" and "systemctl restart ${UNIT}".`,
    ...(made.length === 0
      ? []
      : [`The directories must exist before the unit starts. Create them with: mkdir -p -m 0700 ${made.join(' ')}`]),
    '',
    dropIn,
  ].join('\n');
};

/** Root without its powers reads what it owns, and what everybody may read. */
const refusalOfOwner = async ({ readsAll }: UnitSandbox, { path, access: wanted }: Place): Promise<string | null> => {
  const found = readsAll || wanted === 'write' ? null : await stat(path).catch(() => null);
  const needed = found?.isDirectory() === true ? 0o005 : 0o004;
  return found === null || found.uid === 0 || (found.mode & needed) === needed
    ? null
    : 'CapabilityBoundingSet= without CAP_DAC_READ_SEARCH, and the path belongs to another user';
};

const problemAt = ({ sources, file }: LoadedConfig, { key, path }: Place, rule: string): ConfigProblem =>
  describeProblem({ key, value: path, rule, isSecret: false }, sources[key] ?? { from: 'default' }, file);

/** Where no unit is installed whoever asks is the one who will serve. */
const checkForMe = async (loaded: LoadedConfig): Promise<void> => {
  const { dir, enabled } = loaded.config.workers.backup;
  if (dir === '' || !enabled) return;
  const place: Place = { key: 'workers.backup.dir', path: dir, access: 'write' };
  await access(await nearestDirectory(dir), constants.W_OK | constants.X_OK).catch((error: unknown) => {
    const failure = toDirFailure(error, dir);
    throw configInvalid(
      [problemAt(loaded, place, `must be a writable directory: ${failure instanceof Error ? failure.message : ''}`)],
      error,
    );
  });
};
