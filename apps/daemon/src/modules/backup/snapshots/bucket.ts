/**
 * Uploads, deletes and lists the snapshots of one cluster in a bucket. Only keys below the cluster's folder are
 * accessed. The bucket is the source of truth, and the catalog records are updated to match it.
 *
 * Snapshots of earlier lineages are listed but never deleted automatically, because such a cluster may still be
 * running.
 */

import { join } from 'node:path';
import type { CatalogRecord } from '@quorate/core/backup/catalog';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import type { Upload } from '@quorate/core/backup/off-site';
import { manifestFileName, parseSnapshotTime, verificationFileName } from '@quorate/core/backup/snapshot-name';
import { isVerified, VerificationSchema } from '@quorate/core/backup/verification';
import { tryParseJson } from '@quorate/core/text/json';
import type { ObjectStore, StoredObject } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { stat } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { z } from 'zod';
import type { BackupsStore } from './store';

/** Where one lineage stores its snapshots: the location name in the catalog (`place`) and the key prefix (`folder`). */
export type BucketLocation = { readonly place: string; readonly folder: string };

export type BucketDeps = {
  readonly objects: ObjectStore;
  readonly store: Pick<BackupsStore, 'find' | 'listByReplica' | 'change' | 'removeRecord'>;
  readonly current: BucketLocation;
  readonly former: readonly BucketLocation[];
  readonly dir: string;
  readonly replica: string;
  /** The upload rate limit. 0 means unlimited. */
  readonly bytesPerSecond: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Logger;
};

/** Incomplete uploads that are older than this are considered abandoned. */
const STALE_MS = 24 * 3_600_000;

/**
 * Uploads a snapshot and adds it to the catalog. The manifest is uploaded first, so that an uploaded snapshot is never
 * mistaken for an unrelated file.
 * @returns False if the local copy was deleted or is no longer verified.
 */
export const uploadSnapshotCopy = async (
  deps: BucketDeps,
  { name, sha256, sizeBytes }: Upload,
  externalPass: ExternalPass,
): Promise<boolean> => {
  const { objects, store, dir, replica, logger } = deps;
  const { place, folder } = deps.current;
  const findVerifiedLocalRecord = async (): Promise<CatalogRecord | null> => {
    const record = (await store.find(replica, name, externalPass))?.record ?? null;
    return record?.manifest.sha256 === sha256 && record.verification !== null && isVerified(record.verification)
      ? record
      : null;
  };
  const record = await findVerifiedLocalRecord();
  const fileExists = (await stat(join(dir, name)).catch(() => null)) !== null;
  // If the file is missing, the catalog sync removes its record.
  if (record === null || !fileExists) return false;
  const limit = createRateLimit(deps.bytesPerSecond, deps.clock);
  await objects.putText(folder + manifestFileName(name), formatJson(record.manifest), externalPass);
  await objects.putText(folder + verificationFileName(name), formatJson(record.verification), externalPass);
  const startedAt = deps.clock.monotonic();
  await objects.putFile(
    folder + name,
    { path: join(dir, name), sizeBytes, sha256 },
    { pace: (bytes) => limit(bytes, externalPass), signal: externalPass },
  );
  if ((await findVerifiedLocalRecord()) === null) {
    await removeSnapshotObjects(objects, folder + name, externalPass);
    return false;
  }
  const { manifest, verification, currentAtMs } = record;
  await store.change(
    { replica: place, name },
    (before) => before ?? { v: 1, manifest, verification, copiedFrom: replica, currentAtMs },
    { signal: externalPass },
  );
  logger.info(
    { name, place, bytes: sizeBytes, ms: Math.round(deps.clock.monotonic() - startedAt) },
    'uploaded a backup to the object store',
  );
  return true;
};

/** Deletes the snapshot first. Orphaned metadata is cleaned up later, but a snapshot without metadata would not be. */
const removeSnapshotObjects = async (objects: ObjectStore, key: string, externalPass: ExternalPass): Promise<void> => {
  for (const objectKey of [key, manifestFileName(key), verificationFileName(key)])
    await objects.remove(objectKey, externalPass);
};

/** Deletes the given copies and their catalog records, regardless of retention. */
export const removeCopies = async (
  deps: BucketDeps,
  copies: readonly { readonly at: BucketLocation; readonly name: string }[],
  externalPass: ExternalPass,
): Promise<void> => {
  for (const { at, name } of copies) {
    if (parseSnapshotTime(name) !== null) await removeSnapshotObjects(deps.objects, at.folder + name, externalPass);
    await deps.store.removeRecord({ replica: at.place, name }, { signal: externalPass });
    deps.logger.info({ name, place: at.place }, 'deleted a backup from the object store');
  }
};

/** Updates the catalog to match the bucket, and removes abandoned uploads and orphaned metadata files. */
export const syncBucket = async (deps: BucketDeps, externalPass: ExternalPass): Promise<void> => {
  const { objects, current, clock } = deps;
  const staleBeforeMs = clock.now() - STALE_MS;
  await objects.abortIncompleteUploads(`${current.folder}quorate-`, { beforeMs: staleBeforeMs, signal: externalPass });
  const objectsByName = await syncLocationRecords(deps, current, externalPass);
  for (const [name, { modifiedAtMs }] of objectsByName) {
    const snapshotName = name.replace(/(\.verification)?\.json$/, '');
    const isOrphaned =
      snapshotName !== name &&
      parseSnapshotTime(snapshotName) !== null &&
      !objectsByName.has(snapshotName) &&
      modifiedAtMs < staleBeforeMs;
    if (isOrphaned) await objects.remove(current.folder + name, externalPass);
  }
  for (const location of deps.former) await syncLocationRecords(deps, location, externalPass);
};

/** Updates one location's catalog records without changing the bucket. Returns the objects by name. */
const syncLocationRecords = async (
  { objects, store, logger }: BucketDeps,
  location: BucketLocation,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, StoredObject>> => {
  const { place, folder } = location;
  // Read the records first, so that a snapshot that is uploaded in between is not treated as missing.
  const records = new Map((await store.listByReplica(place, signal)).map(({ name, record }) => [name, record]));
  const objectsByName = new Map(
    (await objects.list(folder, signal)).map((object) => [object.key.slice(folder.length), object]),
  );
  for (const [name, record] of records) {
    if (record !== null && objectsByName.get(name)?.sizeBytes === record.manifest.sizeBytes) continue;
    await store.change({ replica: place, name }, () => null, { signal });
    logger.warn({ name, place }, 'a backup is missing from the object store');
    records.delete(name);
  }
  for (const [name, object] of objectsByName) {
    if (parseSnapshotTime(name) === null || records.has(name)) continue;
    // The uploading replica crashed before it wrote the record, or a restore removed the record.
    const record = await readCopy(objects, { at: location, name, object }, signal);
    if (record === null) continue;
    await store.change({ replica: place, name }, (before) => before ?? record, { signal });
    logger.info({ name, place }, 'discovered a backup in the object store');
  }
  return objectsByName;
};

type BucketEntry = { readonly at: BucketLocation; readonly name: string; readonly object: StoredObject };

/** Builds a catalog record from the metadata in the bucket. Returns null if there is no matching, readable manifest. */
const readCopy = async (
  objects: ObjectStore,
  { at, name, object }: BucketEntry,
  signal: AbortSignal,
): Promise<CatalogRecord | null> => {
  const manifest = parseJsonOrNull(ManifestSchema, await objects.getText(at.folder + manifestFileName(name), signal));
  if (manifest?.name !== name || manifest.sizeBytes !== object.sizeBytes) return null;
  const verification = parseJsonOrNull(
    VerificationSchema,
    await objects.getText(at.folder + verificationFileName(name), signal),
  );
  return {
    v: 1,
    manifest,
    verification,
    copiedFrom: manifest.cluster?.replica ?? at.place,
    currentAtMs: manifest.takenAtMs,
  };
};

/** Formats a value as indented JSON with a trailing newline. */
export const formatJson = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

/** Parses and validates JSON. Returns null if the text is null, malformed or does not match the schema. */
export const parseJsonOrNull = <S extends z.ZodType>(schema: S, json: string | null): z.output<S> | null =>
  schema.safeParse(tryParseJson(json)).data ?? null;
