/**
 * Implements `quorated restore --from-bucket`. It creates a single-replica cluster from a recovery kit, the newest
 * valid snapshot in an object store, and the continuous backup that follows the snapshot.
 */

import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { getSegmentFolder, parseSegmentName } from '@quorate/core/cluster-backups/snapshots/continuous';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { getLineageFolder } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { getSnapshotPosition, sortNewestFirst } from '@quorate/core/cluster-backups/snapshots/order';
import { manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import type { ObjectStore } from '@quorate/host/object-store';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { checkRestoreTarget, type FreshRestoreOptions } from '../modules/cluster/supervisor/fresh-restore';
import { connectToBucket } from '../modules/cluster-backups/snapshots/follow-ups';
import {
  type BucketSnapshot,
  listBucketSnapshots,
  type ReplayResult,
  replaySegments,
} from '../modules/cluster-backups/snapshots/segments';
import { getRestoreSpaceBytes } from '../modules/cluster-restore/restore/replica-readiness';
import { downloadCredentials } from '../modules/cluster-restore/review/off-site-credentials';
import {
  announceGuestPause,
  type HostRestoreResult,
  type RestoreOptions,
  restoreOnHost,
  toRestorePaths,
} from './restore-fresh';
import type { RunOptions } from './run-options';

type Options = Omit<RestoreOptions, 'file' | 'afterSnapshot'> &
  Pick<RunOptions, 'proxySettings'> & {
    /** The name of the snapshot to restore, or null for the newest one. */ readonly name: string | null;
    /** Checks or changes the restored data after the replay. An error cancels the restore. */
    readonly afterReplay?: (etcd: EtcdClient, changes: ReplayResult) => Promise<void>;
  };
/** The result of the restore, with the snapshot's name and the changes that were replayed. */
export type RestoredFromBucket = HostRestoreResult & { readonly snapshot: string; readonly changes: ReplayResult };
type Candidate = {
  readonly folder: string;
  readonly name: string;
  readonly manifest: Manifest;
  readonly generation: number;
  readonly deletion: BucketSnapshot['deletion'];
};

/**
 * Downloads and restores a snapshot, and replays the continuous backup. If a snapshot is corrupt, the next older one is
 * tried. The caller must hold the data directory's lock. The object store is only read.
 *
 * @throws AppError `INVALID_INPUT` if the recovery kit or the object store settings are missing.
 * @throws AppError `NOT_FOUND` if the bucket has no matching snapshot, and any error of the object store or
 *   `restoreOnHost`.
 */
export const restoreFromBucket = async (options: Options, signal: AbortSignal): Promise<RestoredFromBucket> => {
  const { kit, paths, report } = options;
  const { s3 } = options.config.workers.backup;
  if (kit === null || s3 === undefined)
    throw new AppError('INVALID_INPUT', {
      message: `--from-bucket requires ${kit === null ? 'the recovery kit of the cluster' : 'the object store settings'}`,
      hint: 'Pass --kit FILE, and use --set workers.backup.s3.KEY=… to set endpoint, bucket, access_key_id, secret_access_key_path and, if used, prefix.',
    });
  await checkRestoreTarget(toRestorePaths(paths), { replacesData: options.force, keys: kit });
  const { key } = parseClusterKey(kit.clusterKey, 'the recovery kit');
  const root = getLineageFolder(s3, { clusterId: kit.clusterId, lineage: '' });
  const scratch = join(paths.dataDir, 'from-bucket');
  const objects = await connectToBucket({ clusterKey: () => key, proxySettings: options.proxySettings }, s3);
  try {
    const { candidates, ...highest } = await scanBucket(objects, root, signal);
    let failure: unknown = new AppError('NOT_FOUND', {
      message: `no backup ${options.name === null ? '' : `named ${options.name} `}was found under ${root} in bucket ${s3.bucket}`,
      hint: 'Check that the bucket and prefix match the backup policy, and that the recovery kit belongs to that cluster.',
    });
    const attempts = chooseCandidates(candidates, options).map((candidate) => ({ ...candidate, keepsKeys: false }));
    for (let candidate = attempts.shift(); candidate !== undefined; candidate = attempts.shift()) {
      const { folder, generation, keepsKeys } = candidate;
      let changes: ReplayResult = { segments: 0, upToRevision: '0', completeAt: null, stopped: null };
      const replay: FreshRestoreOptions['replay'] = async (target, replaySignal) => {
        report('replaying the continuous backup');
        changes = await replaySegments(
          { objects, key, folder: getSegmentFolder(folder, root), generation, keepsKeys },
          target,
          replaySignal,
        );
        await options.afterReplay?.(target.etcd, changes);
      };
      const { encoding, sizeBytes } = candidate.manifest;
      await announceGuestPause(options, sizeBytes + getRestoreSpaceBytes(encoding?.plainSizeBytes ?? sizeBytes));
      const uploaded = await downloadCredentials(objects, { folder, key }, signal);
      if (uploaded === 'unreadable')
        report(
          'warning: the newer revocations are lost, because their copy is corrupt or requires a newer recovery kit',
        );
      const credentials = uploaded === 'unreadable' ? null : uploaded;
      try {
        report(`downloading ${candidate.folder}${candidate.name}`);
        const restored = await restoreOnHost(
          {
            ...options,
            file: await downloadSnapshot(objects, { ...candidate, scratch }, signal),
            afterSnapshot: { ...highest, credentials, replay, getReplayedRevision: () => BigInt(changes.upToRevision) },
          },
          signal,
        );
        const generationWarning =
          candidate.generation < highest.generation
            ? `the cluster reached generation ${highest.generation}, but this backup is from generation ${candidate.generation}`
            : null;
        const completeAt = changes.completeAt ?? new Date(candidate.manifest.takenAtMs).toISOString();
        return {
          ...restored,
          snapshot: candidate.name,
          changes: { ...changes, completeAt, stopped: changes.stopped ?? generationWarning },
        };
      } catch (error) {
        if (isKeyMismatch(error) && changes.segments > 0 && !keepsKeys) {
          // The replay included a key rotation that is newer than the kit. Retry, and stop before the rotation.
          attempts.unshift({ ...candidate, keepsKeys: true });
          continue;
        }
        if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
        report(`cannot use ${candidate.name}: ${error.message}`);
        failure = error;
      }
    }
    throw failure;
  } finally {
    objects.close();
    await rm(scratch, { recursive: true, force: true });
  }
};

/** A deleted backup is used only by name or as a last resort, because a user may have had a reason to delete it. */
const chooseCandidates = (all: readonly Candidate[], { name, report }: Options): readonly Candidate[] => {
  if (name !== null) return all.filter((candidate) => candidate.name === name);
  const listed = all.filter(({ deletion }) => deletion === null);
  const deleted = all.filter(({ deletion }) => deletion !== null);
  requireUnambiguousLatest(listed.length > 0 ? listed : deleted);
  if (listed.length > 0 && all[0]?.deletion)
    report(`skipping ${all[0].name}, which was deleted; to restore it, use --from`);
  return [...listed, ...deleted];
};

const isKeyMismatch = (error: unknown): boolean =>
  isAppError(error, 'CA_DIVERGED') || isAppError(error, 'CLUSTER_KEY_DIVERGED');

/**
 * Checks that the most recent snapshot also has the highest generation. Generations order the states of one lineage,
 * but not of different lineages. A test restore or a long-lost cluster may have the higher generation.
 *
 * @param candidates - The snapshots, highest generation first.
 * @throws AppError `CONFLICT` if the choice is ambiguous.
 */
export const requireUnambiguousLatest = (
  candidates: readonly (Pick<Candidate, 'folder' | 'name' | 'generation'> & {
    readonly manifest: Pick<Manifest, 'takenAtMs'>;
  })[],
): void => {
  const [highestGeneration] = candidates;
  const [newest] = candidates.toSorted((a, b) => b.manifest.takenAtMs - a.manifest.takenAtMs);
  if (highestGeneration === undefined || newest === undefined) return;
  if (newest.generation === highestGeneration.generation && newest.folder === highestGeneration.folder) return;
  throw new AppError('CONFLICT', {
    message: `cannot determine which backup to restore: ${newest.name} (generation ${newest.generation}) has the latest date, but ${highestGeneration.name} (generation ${highestGeneration.generation}) has a higher generation or revision`,
    hint: 'Either a clone of the cluster has written backups, or a clock was wrong. Choose a backup with --from.',
  });
};

/**
 * Lists the snapshots of all lineages, by descending generation and then newest first. Also returns the highest
 * generation and revision of any snapshot or segment in the bucket.
 */
const scanBucket = async (objects: ObjectStore, root: string, signal: AbortSignal) => {
  const found = (await listBucketSnapshots(objects, root, signal)).flatMap(({ manifest, ...snapshot }): Candidate[] =>
    manifest?.cluster ? [{ ...snapshot, manifest, generation: manifest.cluster.generation }] : [],
  );
  const candidates = sortNewestFirst(found, ({ manifest }) => getSnapshotPosition(manifest));
  const segments = (await objects.list(getSegmentFolder(root, root), signal)).flatMap(
    ({ key }) => parseSegmentName(basename(key)) ?? [],
  );
  return {
    candidates,
    generation: [...candidates, ...segments].reduce((max, { generation }) => Math.max(max, generation), 0),
    reached: maxRevision([
      ...candidates.map(({ manifest }) => BigInt(manifest.revision ?? 0)),
      ...segments.map(({ last }) => last),
    ]),
  };
};

/** Downloads a snapshot and its manifest to the scratch directory. Resolves to the snapshot's path. */
const downloadSnapshot = async (
  objects: ObjectStore,
  { folder, name, scratch }: Candidate & { readonly scratch: string },
  signal: AbortSignal,
): Promise<string> => {
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { mode: 0o700 });
  for (const fileName of [name, manifestFileName(name)])
    await writeFile(join(scratch, fileName), objects.get(folder + fileName, signal), { mode: 0o600 });
  return join(scratch, name);
};
