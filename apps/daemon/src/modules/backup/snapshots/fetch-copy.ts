/** Brings a copy back from an object store: compared with what was recorded, and then verified here like any other. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { FETCHED_MS } from '@quorate/core/backup/held';
import { AppError } from '@quorate/core/errors/app-error';
import type { ObjectStore } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import type { BucketPlace } from './bucket';
import { type PullDeps, pullOne } from './pull-copies';

export type FetchDeps = Omit<PullDeps, 'fetch' | 'snapshots' | 'clock' | 'store'> & {
  readonly store: PullDeps['store'];
  readonly clock: PullDeps['clock'] & Pick<Clock, 'now'>;
  /** Where a copy may lie, the best place first. */
  readonly places: readonly BucketPlace[];
  readonly open: () => Promise<ObjectStore>;
};
export type Fetched = { readonly name: string; readonly bytes: number; readonly isNew: boolean };

/** Throws NOT_FOUND where no copy is on record, SNAPSHOT_CORRUPT, DISK_FULL, BACKUP_DIR_UNUSABLE, and what the store refuses. */
export const fetchCopy = async (
  deps: FetchDeps,
  name: string,
  {
    onProgress,
    signal,
  }: {
    readonly onProgress: (at: { readonly bytes: number; readonly ofBytes: number }) => void;
    readonly signal: AbortSignal;
  },
): Promise<Fetched> => {
  const { store, places, replica, dir } = deps;
  const found = await findCopy(deps, name, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `backup ${name} was not found in ${places.map(({ place }) => place).join(' or ')}`,
      hint: 'Run "quorate backup show" to see where the backup is stored.',
      data: { isFinal: true },
    });
  const { place, folder, sizeBytes, sha256 } = found;
  const isHere = async (): Promise<boolean> => (await stat(join(dir, name)).catch(() => null)) !== null;
  if (await isHere()) return { name, bytes: sizeBytes, isNew: false };
  const objects = await deps.open();
  const counted = async function* (_from: string, wanted: string, at: AbortSignal): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const chunk of objects.get(folder + wanted, at)) {
      bytes += chunk.length;
      onProgress({ bytes, ofBytes: sizeBytes });
      yield chunk;
    }
  };
  try {
    await pullOne(
      { ...deps, snapshots: async () => [], fetch: counted },
      { name, sha256, sizeBytes, from: place },
      signal,
    );
  } finally {
    objects.close();
  }
  const keptUntilMs = deps.clock.now() + FETCHED_MS;
  await store.change({ replica, name }, (before) => (before === null ? undefined : { ...before, keptUntilMs }), {
    signal,
  });
  if (!(await isHere()))
    throw new AppError('CONFLICT', {
      message: `backup ${name} was deleted from this replica during the download`,
      hint: 'Fetch the backup again.',
    });
  return { name, bytes: sizeBytes, isNew: true };
};

const findCopy = async ({ store, places }: FetchDeps, name: string, signal: AbortSignal) => {
  for (const at of places) {
    const manifest = (await store.find(at.place, name, signal))?.record?.manifest;
    if (manifest !== undefined) return { ...at, sizeBytes: manifest.sizeBytes, sha256: manifest.sha256 };
  }
  return null;
};
