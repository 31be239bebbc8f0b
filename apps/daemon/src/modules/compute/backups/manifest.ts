/**
 * Signs and verifies the manifests of VM backups, using HMAC-SHA-256 with a key derived from the cluster key. A
 * manifest is the JSON file that describes a backup and is stored next to its disks.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { z } from 'zod';
import type { BackupsDeps } from './deps';
import { type VmBackupManifest, VmBackupManifestSchema, type VmBackupRecord } from './store';

type Signing = { readonly key: ClusterKey; readonly place: Pick<VmBackupRecord['place'], 'kind'> };

const ManifestFileSchema = VmBackupManifestSchema.extend({ signature: z.string().catch('') });
const KEY_LABEL = 'vm backup manifest v1';

/** Returns the cluster key. Throws a retryable `CLUSTER_KEY_MISSING` if this replica does not have it yet. */
export const requireClusterKey = ({ clusterKey }: Pick<BackupsDeps, 'clusterKey'>): ClusterKey => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'this replica does not have the cluster key yet',
      data: { isFinal: false },
    });
  return key;
};

const toSortedEntries = (object: object = {}) => Object.entries(object).sort(([a], [b]) => (a < b ? -1 : 1));

/**
 * The signature covers every field and the kind of location, so that an unencrypted backup from a pool is not accepted
 * in the object store.
 */
const computeSignature = (
  { v, id, fence, vm, takenAtMs, takenBy, wasRunning, wasFrozen, disks }: VmBackupManifest,
  { key, place }: Signing,
): Buffer => {
  const signed = [
    [v, place.kind, id, fence, takenAtMs, takenBy, wasRunning, wasFrozen ?? false],
    [vm.id, vm.name, vm.cpus, vm.memoryBytes, vm.networks, vm.hasSeed, vm.includesSeed ?? false],
    [toSortedEntries(vm.labels), vm.description ?? '', toSortedEntries(vm.placement), toSortedEntries(vm.settings)],
    canonicalJson(vm.devices ?? null),
    vm.firmwareVolumes ?? [],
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
  `${JSON.stringify({ ...VmBackupManifestSchema.parse(backup), signature: computeSignature(backup, signing).toString('hex') }, null, 2)}\n`;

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
  const actual = Buffer.from(signature, 'hex');
  const isAuthenticated = [key, ...(key.former ?? [])].some((candidate) => {
    const expected = computeSignature(manifest, { key: candidate, place });
    return actual.length === expected.length && timingSafeEqual(actual, expected);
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
