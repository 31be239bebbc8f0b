/**
 * Downloads a snapshot from the object store for the `backup.fetch` job. The file is checked against the recorded
 * checksum and then verified like any other copy.
 */

import { join } from 'node:path';
import { FETCHED_RETENTION_MS } from '@quorate/core/cluster-backups/snapshots/protected-snapshots';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { IdentityLookup } from '@quorate/etcd/snapshot-codec';
import type { ObjectStore } from '@quorate/host/object-store';
import { decryptStream } from '@quorate/kit/age';
import { pathExists } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { BucketLocation } from './bucket';
import { type PullDeps, pullSnapshot } from './pull-copies';

export type FetchDeps = Omit<PullDeps, 'fetch' | 'snapshots' | 'clock' | 'store'> & {
  readonly store: PullDeps['store'];
  readonly clock: PullDeps['clock'] & Pick<Clock, 'now'>;
  /** The locations that may have the snapshot, in order of preference. */
  readonly places: readonly BucketLocation[];
  readonly keys: IdentityLookup;
  readonly open: () => Promise<ObjectStore>;
};
export type FetchResult = { readonly name: string; readonly bytes: number; readonly isNew: boolean };

/**
 * Downloads a snapshot unless it is already present, and protects the new copy from retention for a day.
 * @throws AppError `NOT_FOUND` if the catalog lists no copy, `SNAPSHOT_CORRUPT`, `DISK_FULL`, `BACKUP_DIR_UNUSABLE`,
 *   `CONFLICT` if the snapshot is deleted meanwhile, or an object store error.
 */
export const fetchCopy = async (
  deps: FetchDeps,
  name: string,
  {
    onProgress,
    signal,
  }: {
    readonly onProgress: (progress: { readonly bytes: number; readonly ofBytes: number }) => void;
    readonly signal: AbortSignal;
  },
): Promise<FetchResult> => {
  const { store, places, replica, dir } = deps;
  const found = await findCopy(deps, name, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `backup ${name} was not found in ${places.map(({ place }) => place).join(' or ')}`,
      hint: advice`Run ${step('show-cluster-backup')} to see where the backup is stored.`,
      data: { isFinal: true },
    });
  const { place, folder, sizeBytes, sha256, keyId } = found;
  const existsLocally = (): Promise<boolean> => pathExists(join(dir, name));
  if (await existsLocally()) return { name, bytes: sizeBytes, isNew: false };
  const objects = await deps.open();
  const downloadWithProgress = async function* (
    _from: string,
    fileName: string,
    progress: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    const identity = keyId === undefined ? null : await deps.keys.getIdentity(keyId);
    const stored = objects.get(folder + fileName, progress);
    for await (const chunk of identity === null ? stored : decryptStream(stored, identity)) {
      bytes += chunk.length;
      onProgress({ bytes, ofBytes: sizeBytes });
      yield chunk;
    }
  };
  try {
    await pullSnapshot(
      { ...deps, snapshots: async () => [], fetch: downloadWithProgress },
      { name, sha256, sizeBytes, from: place },
      signal,
    );
  } finally {
    objects.close();
  }
  const keptUntilMs = deps.clock.now() + FETCHED_RETENTION_MS;
  await store.change({ replica, name }, (before) => (before === null ? undefined : { ...before, keptUntilMs }), {
    signal,
  });
  if (!(await existsLocally()))
    throw new AppError('CONFLICT', {
      message: `backup ${name} was deleted from this host during the download`,
      hint: 'Fetch the backup again.',
    });
  return { name, bytes: sizeBytes, isNew: true };
};

const findCopy = async ({ store, places }: FetchDeps, name: string, signal: AbortSignal) => {
  for (const location of places) {
    const { manifest, encrypted } = (await store.find(location.place, name, signal))?.record ?? {};
    if (manifest !== undefined)
      return { ...location, sizeBytes: manifest.sizeBytes, sha256: manifest.sha256, keyId: encrypted?.keyId };
  }
  return null;
};
