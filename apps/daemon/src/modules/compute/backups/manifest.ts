/** Signs and verifies the manifests of VM backups, with HMAC-SHA-256 under a key that is derived from the cluster key. */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterKey } from '@quorate/pki/seal';
import { z } from 'zod';
import type { BackupsDeps } from './deps';
import { type VmBackupManifest, VmBackupManifestSchema, type VmBackupRow } from './store';

type Signing = { readonly key: ClusterKey; readonly place: Pick<VmBackupRow['place'], 'kind'> };

const ManifestFileSchema = VmBackupManifestSchema.extend({ signature: z.string().catch('') });
const KEY_LABEL = 'vm backup manifest v1';

/** Throws CLUSTER_KEY_MISSING, which lets the job be retried. */
export const requireClusterKey = ({ clusterKey }: Pick<BackupsDeps, 'clusterKey'>): ClusterKey => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'this replica does not have the cluster key yet',
      data: { isFinal: false },
    });
  return key;
};

/** Covers every field and the kind of place, so that an unencrypted backup from a pool is not accepted in the object store. */
const signatureOf = (
  { v, id, fence, vm, takenAtMs, takenBy, wasRunning, disks }: VmBackupManifest,
  { key, place }: Signing,
): Buffer => {
  const signed = [
    [v, place.kind, id, fence, takenAtMs, takenBy, wasRunning],
    [vm.id, vm.name, vm.cpus, vm.memoryBytes, vm.networks, vm.hasSeed, vm.includesSeed ?? false],
    disks.map((disk) => [
      disk.sizeBytes,
      disk.virtualBytes,
      disk.sha256,
      disk.key && [disk.key.keyId, disk.key.wrapped],
    ]),
  ];
  return createHmac('sha256', key.deriveKey(KEY_LABEL)).update(JSON.stringify(signed)).digest();
};

/** Returns the content of the signed manifest file. Fields that do not belong to a manifest are left out. */
export const writeManifest = (backup: VmBackupManifest, signing: Signing): string =>
  `${JSON.stringify({ ...VmBackupManifestSchema.parse(backup), signature: signatureOf(backup, signing).toString('hex') }, null, 2)}\n`;

/**
 * Parses a manifest file, and verifies its signature with the current cluster key and all former ones.
 *
 * @returns null if the text is not a manifest. `isAuthenticated` is false if the signature is missing or wrong.
 */
export const readManifest = (
  text: string | null,
  { key, place }: Signing,
): { readonly manifest: VmBackupManifest; readonly isAuthenticated: boolean } | null => {
  const file = ManifestFileSchema.safeParse(parseJson(text)).data;
  if (file === undefined) return null;
  const { signature, ...manifest } = file;
  const given = Buffer.from(signature, 'hex');
  const isAuthenticated = [key, ...(key.former ?? [])].some((one) => {
    const expected = signatureOf(manifest, { key: one, place });
    return given.length === expected.length && timingSafeEqual(given, expected);
  });
  return { manifest, isAuthenticated };
};

const parseJson = (text: string | null): unknown => {
  try {
    return JSON.parse(text ?? '');
  } catch {
    return null;
  }
};
