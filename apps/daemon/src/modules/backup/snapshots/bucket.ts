/**
 * The copies of one cluster in a bucket, and what is known of them. Names of ours lie below the prefix and the id of the cluster; nothing else in the bucket
 * is ever read, written or deleted. The bucket is the truth: the records are made to agree with it. What an earlier lineage of the cluster has brought is
 * read and listed, and never touched by itself: that lineage may live on somewhere.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { CatalogueRecord } from '@quorate/core/backup/catalogue';
import { ManifestSchema } from '@quorate/core/backup/manifest';
import type { Upload } from '@quorate/core/backup/off-site';
import { manifestNameOf, snapshotTimeOf, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, VerificationSchema } from '@quorate/core/backup/verification';
import type { ObjectStore, StoredObject } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { z } from 'zod';
import type { BackupsStore } from './store';

/** What one lineage has there: as its copies are listed, and what every key of them begins with. */
export type BucketPlace = { readonly place: string; readonly folder: string };

export type BucketDeps = {
  readonly objects: ObjectStore;
  readonly store: Pick<BackupsStore, 'find' | 'listOf' | 'change' | 'forget'>;
  readonly own: BucketPlace;
  readonly former: readonly BucketPlace[];
  readonly dir: string;
  readonly replica: string;
  /** 0: as fast as it goes. */
  readonly bytesPerSecond: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Logger;
};

/** What nobody has finished for so long nobody will. */
const STALE_MS = 24 * 3_600_000;

/** Brings one there: what is told of it first, so that what lies there can be told from what is foreign. Resolves to false when nobody wants it any more. */
export const bringCopy = async (
  deps: BucketDeps,
  { name, sha256, sizeBytes }: Upload,
  pass: OutwardPass,
): Promise<boolean> => {
  const { objects, store, dir, replica, logger } = deps;
  const { place, folder } = deps.own;
  const own = async (): Promise<CatalogueRecord | null> => {
    const record = (await store.find(replica, name, pass))?.record ?? null;
    return record?.manifest.sha256 === sha256 && record.verification !== null && isVerified(record.verification)
      ? record
      : null;
  };
  const record = await own();
  const isHere = (await stat(join(dir, name)).catch(() => null)) !== null;
  // A file that is gone is dropped from the records by who looks at the directory.
  if (record === null || !isHere) return false;
  const limit = createRateLimit(deps.bytesPerSecond, deps.clock);
  await objects.putText(folder + manifestNameOf(name), text(record.manifest), pass);
  await objects.putText(folder + verificationNameOf(name), text(record.verification), pass);
  const startedAt = deps.clock.monotonic();
  await objects.putFile(
    folder + name,
    { path: join(dir, name), sizeBytes, sha256 },
    { pace: (bytes) => limit(bytes, pass), signal: pass },
  );
  if ((await own()) === null) {
    await removeFrom(objects, folder + name, pass);
    return false;
  }
  const { manifest, verification, currentAtMs } = record;
  await store.change(
    { replica: place, name },
    (before) => before ?? { v: 1, manifest, verification, copiedFrom: replica, currentAtMs },
    { signal: pass },
  );
  logger.info(
    { name, place, bytes: sizeBytes, ms: Math.round(deps.clock.monotonic() - startedAt) },
    'uploaded a backup to the object store',
  );
  return true;
};

/** The file first: what is told of a file that is not there is cleared away later, a file that nothing tells of would be foreign. */
const removeFrom = async (objects: ObjectStore, key: string, pass: OutwardPass): Promise<void> => {
  for (const one of [key, manifestNameOf(key), verificationNameOf(key)]) await objects.remove(one, pass);
};

/** Deletes these copies, whatever else there is. */
export const removeCopies = async (
  deps: BucketDeps,
  copies: readonly { readonly at: BucketPlace; readonly name: string }[],
  pass: OutwardPass,
): Promise<void> => {
  for (const { at, name } of copies) {
    if (snapshotTimeOf(name) !== null) await removeFrom(deps.objects, at.folder + name, pass);
    await deps.store.forget({ replica: at.place, name }, { signal: pass });
    deps.logger.info({ name, place: at.place }, 'deleted a backup from the object store');
  }
};

/** Makes the records agree with what lies there, and clears away what was never finished. */
export const lookIntoBucket = async (deps: BucketDeps, pass: OutwardPass): Promise<void> => {
  const { objects, own, clock } = deps;
  const before = clock.now() - STALE_MS;
  await objects.abandon(`${own.folder}quorate-`, { beforeMs: before, signal: pass });
  const found = await agree(deps, own, pass);
  for (const [name, { modifiedAtMs }] of found) {
    const owner = name.replace(/(\.verification)?\.json$/, '');
    const isLeftOver = owner !== name && snapshotTimeOf(owner) !== null && !found.has(owner) && modifiedAtMs < before;
    if (isLeftOver) await objects.remove(own.folder + name, pass);
  }
  for (const one of deps.former) await agree(deps, one, pass);
};

/** Reads only. Resolves to what lies in that folder itself. */
const agree = async (
  { objects, store, logger }: BucketDeps,
  at: BucketPlace,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, StoredObject>> => {
  const { place, folder } = at;
  // Records first: what is brought in between is not missed.
  const records = new Map((await store.listOf(place, signal)).map(({ name, record }) => [name, record]));
  const found = new Map((await objects.list(folder, signal)).map((one) => [one.key.slice(folder.length), one]));
  for (const [name, record] of records) {
    if (record !== null && found.get(name)?.sizeBytes === record.manifest.sizeBytes) continue;
    await store.change({ replica: place, name }, () => null, { signal });
    logger.warn({ name, place }, 'a backup is missing from the object store');
    records.delete(name);
  }
  for (const [name, object] of found) {
    if (snapshotTimeOf(name) === null || records.has(name)) continue;
    // Brought by a replica that then died, or before a restore.
    const record = await readCopy(objects, { at, name, object }, signal);
    if (record === null) continue;
    await store.change({ replica: place, name }, (before) => before ?? record, { signal });
    logger.info({ name, place }, 'discovered a backup in the object store');
  }
  return found;
};

type Lying = { readonly at: BucketPlace; readonly name: string; readonly object: StoredObject };

/** Null: nothing that can be read says what it is. */
const readCopy = async (
  objects: ObjectStore,
  { at, name, object }: Lying,
  signal: AbortSignal,
): Promise<CatalogueRecord | null> => {
  const manifest = parsed(ManifestSchema, await objects.getText(at.folder + manifestNameOf(name), signal));
  if (manifest?.name !== name || manifest.sizeBytes !== object.sizeBytes) return null;
  const verification = parsed(VerificationSchema, await objects.getText(at.folder + verificationNameOf(name), signal));
  return {
    v: 1,
    manifest,
    verification,
    copiedFrom: manifest.cluster?.replica ?? at.place,
    currentAtMs: manifest.takenAtMs,
  };
};

export const text = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

export const parsed = <S extends z.ZodType>(schema: S, json: string | null): z.output<S> | null => {
  try {
    return json === null ? null : (schema.safeParse(JSON.parse(json)).data ?? null);
  } catch {
    return null;
  }
};
