/** Plans how an object in a versioned bucket returns to its state at an earlier time. */
import { isCoordinationObject } from './object-lock';

/** `modifiedAtMs` is the time at which the store created the entry, often with a resolution of one second. */
export type DeleteMarker = { readonly id: string; readonly modifiedAtMs: number; readonly isLatest: boolean };
export type ObjectVersion = DeleteMarker & { readonly sizeBytes: number; readonly etag: string };

/** The versions of a key, newest first, and its delete markers. S3 does not report how the two lists interleave. */
export type ObjectHistory = {
  readonly key: string;
  readonly versions: readonly ObjectVersion[];
  readonly markers: readonly DeleteMarker[];
};

/** No step removes a version. `hide` adds a delete marker, and `copy` adds a version with the earlier content. */
export type RollbackStep = { readonly key: string } & (
  | { readonly kind: 'keep' | 'copy'; readonly version: ObjectVersion }
  | { readonly kind: 'undelete'; readonly version: ObjectVersion; readonly markerIds: readonly string[] }
  | { readonly kind: 'hide' }
);

/** Returns the version that was current just before `atMs`. If the order is unknown, the object counts as present. */
const findVersionAt = ({ versions, markers }: ObjectHistory, atMs: number): ObjectVersion | undefined => {
  const version = versions.find(({ modifiedAtMs }) => modifiedAtMs < atMs);
  if (version === undefined || version.isLatest) return version;
  const wasDeleted = markers.some(
    ({ modifiedAtMs, isLatest }) => modifiedAtMs < atMs && (isLatest || modifiedAtMs > version.modifiedAtMs),
  );
  return wasDeleted ? undefined : version;
};

/**
 * Returns the step that gives a key the content that it had just before `atMs`, or null if the key had none and has
 * none. After the step, the same call returns `keep` or null, so an interrupted rollback can be repeated.
 */
export const planRollback = (history: ObjectHistory, atMs: number): RollbackStep | null => {
  const { key, versions, markers } = history;
  const current = versions.find(({ isLatest }) => isLatest);
  const version = findVersionAt(history, atMs);
  if (version !== undefined && current?.etag === version.etag && current.sizeBytes === version.sizeBytes)
    return { kind: 'keep', key, version };
  // The process that held an old lock file no longer runs.
  if (version === undefined || isCoordinationObject(key)) return current === undefined ? null : { kind: 'hide', key };
  if (version !== versions[0]) return { kind: 'copy', key, version };
  const markerIds = markers.filter(({ modifiedAtMs }) => modifiedAtMs >= version.modifiedAtMs).map(({ id }) => id);
  return { kind: 'undelete', key, version, markerIds };
};
