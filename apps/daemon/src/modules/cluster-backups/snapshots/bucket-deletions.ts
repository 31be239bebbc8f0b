/**
 * Keeps the deleted snapshots of a bucket until their recovery period ends. The objects stay in place, and the object
 * `NAME.deleted.json` holds the deadline. See "Deleted backups" in DESIGN.md.
 */
import { type DeletionMarker, DeletionMarkerFileSchema } from '@quorate/core/cluster-backups/snapshots/deleted';
import { manifestFileName, verificationFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { tryParseJson } from '@quorate/core/text/json';
import type { ObjectStore } from '@quorate/host/object-store';
import type { ExternalPass } from '@quorate/kit/external-gate';

export const MARKER_SUFFIX = '.deleted.json';

/** Returns the marker of the snapshot with this object key, or null if the marker is missing or unreadable. */
export const readDeletionMarker = async (
  objects: Pick<ObjectStore, 'getText'>,
  key: string,
  signal: AbortSignal,
): Promise<DeletionMarker | null> =>
  DeletionMarkerFileSchema.safeParse(tryParseJson(await objects.getText(key + MARKER_SUFFIX, signal))).data?.marker ??
  null;

/** Marks a snapshot as deleted, and returns its marker. An existing marker with a later deadline stays. */
export const writeDeletionMarker = async (
  objects: ObjectStore,
  { key, ...marker }: DeletionMarker & { readonly key: string },
  pass: ExternalPass,
): Promise<DeletionMarker> => {
  const existing = await readDeletionMarker(objects, key, pass);
  if (existing !== null && existing.untilMs >= marker.untilMs) return existing;
  await objects.putText(key + MARKER_SUFFIX, `${JSON.stringify({ v: 1, marker })}\n`, pass);
  return marker;
};

/** Deletes the snapshot first. Orphaned metadata is cleaned up later, but a snapshot without metadata would not be. */
export const removeSnapshotObjects = async (objects: ObjectStore, key: string, pass: ExternalPass): Promise<void> => {
  for (const objectKey of [key, manifestFileName(key), verificationFileName(key), key + MARKER_SUFFIX])
    await objects.remove(objectKey, pass);
};

/** Removes a deleted snapshot before its deadline. Returns false and changes nothing unless it is marked as deleted. */
export const purgeBucketCopy = async (objects: ObjectStore, key: string, pass: ExternalPass): Promise<boolean> => {
  if ((await readDeletionMarker(objects, key, pass)) === null) return false;
  await removeSnapshotObjects(objects, key, pass);
  return true;
};
