/** Makes this host a cluster of one out of a recovery kit and an object store: the newest snapshot there that is good, and the continuous copy behind it. */

import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { changesFolderOf, parseSegmentName } from '@quorate/core/backup/continuous';
import type { Manifest } from '@quorate/core/backup/manifest';
import { folderIn } from '@quorate/core/backup/off-site-place';
import { manifestNameOf } from '@quorate/core/backup/snapshot-name';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { highest } from '@quorate/core/restore/revision-bump';
import type { ObjectStore } from '@quorate/host/object-store';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { openStore } from '../modules/backup/snapshots/follow-ups';
import { listLyingSnapshots, type Replayed, replaySegments } from '../modules/backup/snapshots/segments';
import { type FreshRestore, type Restored, requireRoom } from '../modules/cluster/supervisor/fresh-restore';
import { type RestoreOptions, restoreHere, restorePlaces } from './restore-fresh';
import type { RunOptions } from './run-options';

type Options = Omit<RestoreOptions, 'file' | 'later'> &
  Pick<RunOptions, 'proxySettings'> & { /** Of a snapshot there; null: the newest. */ readonly name: string | null };
export type RestoredFromBucket = Restored & { readonly snapshot: string; readonly changes: Replayed };
type Candidate = {
  readonly folder: string;
  readonly name: string;
  readonly manifest: Manifest;
  readonly generation: number;
};

/** Under the lock of the data directory. Only reads there. Throws INVALID_INPUT, NOT_FOUND, what the object store refuses, and what `restoreHere` throws. */
export const restoreFromBucket = async (options: Options, signal: AbortSignal): Promise<RestoredFromBucket> => {
  const { kit, paths, report } = options;
  const { s3 } = options.config.workers.backup;
  if (kit === null || s3 === undefined)
    throw new AppError('INVALID_INPUT', {
      message: `--from-bucket requires ${kit === null ? 'the recovery kit of the cluster' : 'the object store settings'}`,
      hint: 'Pass --kit FILE, and use --set workers.backup.s3.KEY=… to set endpoint, bucket, access_key_id, secret_access_key_path and, if used, prefix.',
    });
  await requireRoom(restorePlaces(paths), { replacesData: options.force, keys: kit });
  const { key } = parseClusterKey(kit.clusterKey, 'the recovery kit');
  const root = folderIn(s3, { clusterId: kit.clusterId, lineage: '' });
  const scratch = join(paths.dataDir, 'from-bucket');
  const objects = await openStore({ clusterKey: () => key, proxySettings: options.proxySettings }, s3);
  try {
    const { candidates, ...known } = await lookInto(objects, root, signal);
    let failure: unknown = new AppError('NOT_FOUND', {
      message: `no backup ${options.name === null ? '' : `named ${options.name} `}was found under ${root} in bucket ${s3.bucket}`,
      hint: 'Check that the bucket and prefix match the backup policy, and that the recovery kit belongs to that cluster.',
    });
    if (options.name === null) requireOneLatest(candidates);
    const tries = candidates
      .filter(({ name }) => (options.name ?? name) === name)
      .map((one) => ({ ...one, keepsKeys: false }));
    for (let one = tries.shift(); one !== undefined; one = tries.shift()) {
      const { folder, generation, keepsKeys } = one;
      let changes: Replayed = { segments: 0, upToRevision: '0', completeAt: null, stopped: null };
      const replay: FreshRestore['replay'] = async (onto, at) => {
        report('replaying the continuous backup');
        changes = await replaySegments(
          { objects, key, folder: changesFolderOf(folder, root), generation, keepsKeys },
          onto,
          at,
        );
      };
      try {
        report(`downloading ${one.folder}${one.name}`);
        const restored = await restoreHere(
          { ...options, file: await fetchSnapshot(objects, { ...one, scratch }, signal), later: { ...known, replay } },
          signal,
        );
        const later =
          one.generation < known.generation
            ? `the cluster reached generation ${known.generation}, but this backup is from generation ${one.generation}`
            : null;
        const completeAt = changes.completeAt ?? new Date(one.manifest.takenAtMs).toISOString();
        return {
          ...restored,
          snapshot: one.name,
          changes: { ...changes, completeAt, stopped: changes.stopped ?? later },
        };
      } catch (error) {
        if (isOfOtherKeys(error) && changes.segments > 0 && !keepsKeys) {
          tries.unshift({ ...one, keepsKeys: true });
          continue;
        }
        if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
        report(`cannot use ${one.name}: ${error.message}`);
        failure = error;
      }
    }
    throw failure;
  } finally {
    objects.close();
    await rm(scratch, { recursive: true, force: true });
  }
};

const isOfOtherKeys = (error: unknown): boolean =>
  isAppError(error, 'CA_DIVERGED') || isAppError(error, 'CLUSTER_KEY_DIVERGED');

/** Generations put the states of one lineage in order, and no two lineages: a rehearsal, or one that was lost long ago, may have the higher one. */
export const requireOneLatest = (
  candidates: readonly (Pick<Candidate, 'name' | 'generation'> & { readonly manifest: Pick<Manifest, 'takenAtMs'> })[],
): void => {
  const [furthest] = candidates;
  const [newest] = candidates.toSorted((one, other) => other.manifest.takenAtMs - one.manifest.takenAtMs);
  if (furthest === undefined || newest === undefined || newest.generation === furthest.generation) return;
  throw new AppError('CONFLICT', {
    message: `cannot determine which backup to restore: ${newest.name} (generation ${newest.generation}) is the latest, but the older ${furthest.name} has a higher generation (${furthest.generation})`,
    hint: 'Choose a backup with --from.',
  });
};

/** Snapshots of all lineages, the latest state first; and how far the cluster has come, by all that lies there. */
const lookInto = async (objects: ObjectStore, root: string, signal: AbortSignal) => {
  const candidates = (await listLyingSnapshots(objects, root, signal))
    .flatMap(({ manifest, ...one }): Candidate[] =>
      manifest?.cluster ? [{ ...one, manifest, generation: manifest.cluster.generation }] : [],
    )
    .sort((one, other) => other.generation - one.generation || other.manifest.takenAtMs - one.manifest.takenAtMs);
  const segments = (await objects.list(changesFolderOf(root, root), signal)).flatMap(
    ({ key }) => parseSegmentName(basename(key)) ?? [],
  );
  return {
    candidates,
    generation: [...candidates, ...segments].reduce((most, { generation }) => Math.max(most, generation), 0),
    reached: highest([
      ...candidates.map(({ manifest }) => BigInt(manifest.revision ?? 0)),
      ...segments.map(({ last }) => last),
    ]),
  };
};

/** With its manifest beside it. Resolves to where it lies. */
const fetchSnapshot = async (
  objects: ObjectStore,
  { folder, name, scratch }: Candidate & { readonly scratch: string },
  signal: AbortSignal,
): Promise<string> => {
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { mode: 0o700 });
  for (const one of [name, manifestNameOf(name)])
    await writeFile(join(scratch, one), objects.get(folder + one, signal), { mode: 0o600 });
  return join(scratch, name);
};
