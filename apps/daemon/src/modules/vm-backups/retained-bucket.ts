/**
 * Keeps the settings of a bucket for as long as an instant restore reads from it, so that a change of the object store
 * does not make the guest hang. See "Backups in use" in DESIGN.md.
 */
import { retainedBucketContext, S3DestinationSchema } from '@quorate/core/vm-backups/repository-calls';
import { commit } from '../../platform/store/txn';
import type { RepositoryRecord } from '../resources/definitions/vm-backup';
import { findBackupUse } from './backup-users';
import type { BackupsDeps } from './deps';
import { getBucketDestination, locationExists } from './locations';
import { getProjectKey, getRepository, type OpenRepository, openRepository, updateRepository } from './repositories';

type BucketUse = { readonly repository: Pick<OpenRepository, 'id' | 'destination'>; readonly backup: string };

/** Returns the retained settings as JSON, or null. Throws `DECRYPTION_FAILED` or `CLUSTER_KEY_MISSING`. */
const decryptSettings = (deps: BackupsDeps, record: RepositoryRecord): string | null => {
  if (record.retainedBucket === undefined) return null;
  const { cipher } = getProjectKey(deps, record).key;
  return cipher.decrypt(record.retainedBucket.ciphertext, retainedBucketContext(record.id)).toString();
};

/**
 * Stores the settings with which a restore has opened a repository in a bucket. The caller must have marked the backup
 * as in use. The record is always written, which makes a concurrent release fail.
 */
export const retainBucket = async (deps: BackupsDeps, { repository, backup }: BucketUse, signal: AbortSignal) => {
  const { id, destination } = repository;
  if (destination.kind !== 's3') return;
  const change = (current: RepositoryRecord) => {
    const { cipher } = getProjectKey(deps, current).key;
    const ciphertext = cipher.encrypt(JSON.stringify(destination), retainedBucketContext(id));
    const backups = [...new Set([...(current.retainedBucket?.backups ?? []), backup])];
    return { retainedBucket: { ciphertext, backups } };
  };
  await updateRepository(deps, { id, change }, signal);
};

/** Like `retainBucket`, but writes only if the record lacks the backup or has other settings. */
export const renewRetainedBucket = async (deps: BackupsDeps, use: BucketUse, signal: AbortSignal) => {
  const { id, destination } = use.repository;
  if (destination.kind !== 's3') return;
  const record = await getRepository(deps, id, signal);
  const isListed = record.retainedBucket?.backups.includes(use.backup);
  if (!isListed || decryptSettings(deps, record) !== JSON.stringify(destination)) await retainBucket(deps, use, signal);
};

/** Like `openRepository`, but uses the retained settings if the repository is not in the configured object store. */
export const openRetainedRepository = async (
  deps: BackupsDeps,
  request: { readonly id: string; readonly preferredNode?: string },
  signal: AbortSignal,
): Promise<OpenRepository> => {
  const record = await getRepository(deps, request.id, signal);
  const needsRetained = record.retainedBucket !== undefined && !(await locationExists(deps, record.place, signal));
  const settings = needsRetained ? decryptSettings(deps, record) : null;
  const bucket = settings === null ? undefined : S3DestinationSchema.parse(JSON.parse(settings));
  return openRepository(deps, { ...request, bucket }, signal);
};

/** Deletes a repository's retained settings if no restore needs them, and otherwise follows a new access key. */
export const maintainRetainedBucket = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  const { repositories } = deps;
  const found = await repositories.get(id, signal);
  if (found === null) return;
  const { retainedBucket, ...released } = found.value;
  const { place, project } = released;
  if (retainedBucket === undefined || place.kind !== 'object-store') return;
  for (const backup of retainedBucket.backups) {
    const record = (await deps.store.get(backup, signal))?.value;
    if (record?.repository !== id || (await findBackupUse(deps, record, signal)) === null) continue;
    if (!(await locationExists(deps, place, signal))) return;
    const destination = await getBucketDestination(deps, { place: place.bucket, project }, signal);
    return renewRetainedBucket(deps, { repository: { id, destination }, backup }, signal);
  }
  const compares = [repositories.unchanged(id, found.modRevision)];
  await commit(deps, { compares, then: [repositories.put(id, released)] }, { signal });
};
