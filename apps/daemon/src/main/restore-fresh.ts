/** Restores a snapshot into this host as its configuration describes it: proven first, then put in place. */

import { basename } from 'node:path';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/backup/verification';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecoveryKitContent } from '@quorate/core/recovery/kit';
import { highest } from '@quorate/core/restore/revision-bump';
import { formatTime } from '@quorate/core/text/format';
import { readForm } from '@quorate/etcd/snapshot-codec';
import { findEtcdutl } from '@quorate/host/executable';
import { systemClock } from '@quorate/kit/clock';
import { idsOf, parseClusterKey, readClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { checkKit } from '@quorate/pki/recovery-kit';
import { snapshotsHere } from '../modules/backup/snapshots/here';
import { readManifestBeside } from '../modules/backup/snapshots/snapshot-dir';
import { type CheckResult, verifySnapshot } from '../modules/backup/snapshots/verify-snapshot';
import {
  type FreshRestore,
  type FreshRestoreDeps,
  finishRestore,
  hasData,
  type Restored,
  type RestorePlaces,
  requireRoom,
  restoreFresh,
} from '../modules/cluster/supervisor/fresh-restore';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { otherKit } from '../modules/cluster/supervisor/kit-keys';
import { type Host, toInstallPaths } from './host';
import { formProblemOf } from './records';
import { reachedHere } from './recover-host';
import type { RunOptions } from './run-options';

export type RestoreOptions = Pick<RunOptions, 'config' | 'paths' | 'searchPath' | 'logger' | 'failpoint'> & {
  readonly host: Pick<Host, 'binary' | 'urls'>;
  readonly file: string;
  /** Old data are set aside; without it they are in the way. */
  readonly force: boolean;
  /** What a recovery kit holds, and when it was made: its CA and cluster key are taken in place of those on disk. */
  readonly kit: (RecoveryKitContent & { readonly createdAt: string }) | null;
  /** Go on without what only a cluster key opens that is not at hand. */
  readonly dropsSealed?: boolean;
  /** Who said that this cluster takes the place of the one that the snapshot is from; null: it is held as a copy until somebody does. */
  readonly takesOverBy: string | null;
  /** What is known beyond the snapshot: the highest generation and revision of its cluster, and the changes that followed it. */
  readonly later?: Pick<FreshRestore, 'generation' | 'reached' | 'replay'>;
  readonly report: (line: string) => void;
  readonly onCheck?: (result: CheckResult) => void;
};

export const restorePlaces = (paths: RunOptions['paths']): RestorePlaces => {
  const { caCertFile, caKeyFile, ...places } = toInstallPaths(paths);
  return { ...places, caFiles: { certFile: caCertFile, keyFile: caKeyFile } };
};

/** Under the lock of the data directory. Throws SNAPSHOT_CORRUPT for a snapshot that fails a check, and what `restoreFresh` throws. */
export const restoreHere = async (options: RestoreOptions, signal: AbortSignal): Promise<Restored> => {
  const { config, host, file, kit, paths } = options;
  if (kit !== null) checkKit(kit);
  const tools = { etcd: host.binary, etcdutl: await findEtcdutl(host.binary, options.searchPath) };
  const deps: FreshRestoreDeps = {
    places: restorePlaces(paths),
    tools,
    path: options.searchPath,
    stored: snapshotsHere({ ...options, binary: host.binary }, keyOf(kit)),
    clock: systemClock,
    logger: options.logger,
    failpoint: options.failpoint,
    report: options.report,
  };
  const beside = await readManifestBeside(file);
  const takenAtMs = beside.kind === 'found' ? beside.manifest.takenAtMs : snapshotTimeOf(basename(file));
  const takenAt = takenAtMs === null ? null : new Date(takenAtMs).toISOString();
  const wanted = {
    ...options.later,
    file,
    name: config.etcd.name,
    peerUrl: host.urls.peer,
    clusterToken: config.etcd.cluster_token,
    generation: Math.max(
      beside.kind === 'found' ? (beside.manifest.cluster?.generation ?? 0) : 0,
      kit?.generation ?? 0,
      options.later?.generation ?? 0,
    ),
    replacesData: options.force,
    keys: kit,
    dropsSealed: options.dropsSealed === true,
    takenAt,
    takesOverBy: options.takesOverBy,
  };
  tellClusterToken(options);
  // Before anything is read that takes long.
  await finishRestore(deps);
  await requireRoom(deps.places, wanted);
  await requireKeyOf(options, takenAt);
  const verification = await prove(options, signal);
  requireProven(verification, file);
  const reached = highest([options.later?.reached ?? 0n, await reachedHere(options.paths.dataDir)]);
  return restoreFresh(deps, { ...wanted, reached, revision: verification.found?.revision ?? null }, signal);
};

/** Ends a restore that was decided and interrupted; on a host without data, restores the snapshot that the configuration names. */
export const restoreAtBoot = async (
  options: Omit<RestoreOptions, 'file' | 'force' | 'kit' | 'takesOverBy'>,
  signal: AbortSignal,
): Promise<void> => {
  const places = restorePlaces(options.paths);
  await finishRestore({ places, failpoint: options.failpoint, report: options.report });
  const file = options.config.etcd.restore_from;
  if (file === undefined || (await hasData(places))) return;
  const { generation, revision } = await restoreHere(
    { ...options, file, force: false, kit: null, takesOverBy: null },
    signal,
  );
  options.report(
    `restored ${file} (generation ${generation}, revision ${revision}); jobs, schedules, alerts and S3 uploads are suspended until you run "quorate cluster take-over"`,
  );
};

/** An encrypted file that no key at hand opens is whole: the key is what lacks. Throws CLUSTER_KEY_MISSING, CLUSTER_KEY_DIVERGED. */
const requireKeyOf = async ({ file, kit, paths }: RestoreOptions, takenAt: string | null): Promise<void> => {
  const form = await readForm(file);
  if (form.kind !== 'sealed') return;
  const needs = form.header.keyId;
  const held = [keyOf(kit), await readClusterKey(paths.clusterKeyFile)].filter((key) => key !== null);
  if (held.some((key) => idsOf(key).includes(needs))) return;
  const [first] = held;
  if (kit !== null && first !== undefined)
    throw otherKit('CLUSTER_KEY_DIVERGED', {
      what: 'cluster key',
      has: first.key.keyId,
      needs,
      createdAt: kit.createdAt,
      takenAt,
      canDrop: false,
    });
  const later = takenAt === null ? '' : ` created after ${formatTime(takenAt)}`;
  throw new AppError(first === undefined ? 'CLUSTER_KEY_MISSING' : 'CLUSTER_KEY_DIVERGED', {
    message: `the backup is encrypted with cluster key ${needs}, but ${paths.clusterKeyFile} ${first === undefined ? 'does not exist' : `contains a different key (${first.key.keyId})`}`,
    hint: `Use --kit FILE with a recovery kit${later}, or copy cluster.key from any voter of the original cluster to that path.`,
    data: { needs },
  });
};

/** Replicas compare it when they join: better known now. */
const tellClusterToken = ({ config, kit, report }: RestoreOptions): void => {
  if (kit === null || kit.clusterToken === config.etcd.cluster_token) return;
  report(
    `note: the original cluster used etcd.cluster_token ${kit.clusterToken}, but this host uses ${config.etcd.cluster_token}; every host that joins must use the same value as this host`,
  );
};

/** Which key a recovery kit brings: it is not on disk yet. */
const keyOf = (kit: RestoreOptions['kit']): StoredClusterKey | null =>
  kit === null ? null : parseClusterKey(kit.clusterKey, 'the recovery kit');

const prove = async (options: RestoreOptions, signal: AbortSignal): Promise<Verification> => {
  const brought = keyOf(options.kit);
  const { keys, openWhole: open } = snapshotsHere({ ...options, binary: options.host.binary }, brought);
  const clusterKey = brought ?? (await readClusterKey(options.paths.clusterKeyFile));
  const deps = {
    formProblemOf,
    open,
    keys,
    clock: systemClock,
    clusterKey: clusterKey?.key ?? null,
    clusterId: null,
    by: options.config.etcd.name,
  };
  return verifySnapshot(deps, options.file, {
    signal,
    ...(options.onCheck === undefined ? {} : { onCheck: options.onCheck }),
  });
};

const requireProven = (verification: Verification, file: string): void => {
  if (isVerified(verification)) return;
  const failed = verification.checks.find(({ outcome }) => outcome === 'failed');
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `${file} failed the "${failed?.check ?? 'restore'}" check: ${failed?.detail ?? ''}`,
    data: { file, checks: verification.checks },
  });
};

/** A restore has put data of another generation in place. */
export const setGeneration = async (
  dataDir: string,
  [generation, generationSinceMs]: [number, number | null],
): Promise<void> => {
  const identity = await readIdentity(dataDir);
  if (identity !== null && identity.generation !== generation)
    await writeIdentity(dataDir, { ...identity, generation, generationSinceMs });
};
