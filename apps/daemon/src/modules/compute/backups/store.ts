/**
 * Stores the records of VM backups, keyed by the ID of the job that created each backup. A record is written before the
 * backup's first file and deleted after its last. This file also defines the names of those files.
 */

import { JobIdSchema } from '@quorate/core/api/jobs';
import { type FirmwareVolumeKind, FirmwareVolumeKindSchema } from '@quorate/core/compute/firmware';
import { ComputeNameSchema, PoolLocationSchema, VmSpecSchema, VolumeSchema } from '@quorate/core/compute/vm';
import { VM_SETTING_FIELDS } from '@quorate/core/compute/vm-settings';
import { DescriptionSchema, LabelsSchema } from '@quorate/core/resources/metadata';
import { z } from 'zod';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { createRecordStore } from '../pools/store';
import { BackupDevicesSchema } from './devices';

/**
 * The result of a boot test, with the field names that 0.3.2 stores (`words` is the message). The API calls it
 * `verification`.
 */
const VerificationSchema = z.object({
  at: z.string(),
  isGood: z.boolean(),
  words: z.string(),
  consoleText: z.string(),
});
export type VmBackupVerification = z.infer<typeof VerificationSchema>;

/** The description of a backup. It is also stored next to the disks, so that a backup can be found without a record. */
export const VmBackupManifestSchema = z.object({
  v: z.literal(1),
  id: JobIdSchema,
  /**
   * The fencing token of the attempt that created the backup. It is part of the file names, so two attempts never write
   * the same file.
   */
  fence: z.string().regex(/^\d{1,20}$/),
  vm: VmSpecSchema.pick({ id: true, name: true, cpus: true, memoryBytes: true, placement: true }).extend({
    /** Backups of 0.3.2 have no labels, description, placement rules or settings. */
    labels: LabelsSchema.optional(),
    description: DescriptionSchema.optional(),
    /** The entries of `VM_SETTINGS`. Unknown entries are kept, so that a newer version's signature stays valid. */
    settings: z.looseObject(VM_SETTING_FIELDS).optional(),
    networks: z.array(ComputeNameSchema),
    /** Absent in backups of 0.3.2. */
    devices: BackupDevicesSchema.optional(),
    hasSeed: z.boolean(),
    /** The last entry of `disks` is the cloud-init seed. A VM that has never booted has its user only there. */
    includesSeed: z.boolean().optional(),
    /** The entries of `disks` between the VM's disks and the seed. */
    firmwareVolumes: z.array(FirmwareVolumeKindSchema).max(2).optional(),
  }),
  takenAtMs: z
    .number()
    .min(0)
    .max(2 ** 47),
  takenBy: z.string().max(256),
  wasRunning: z.boolean(),
  /** True if the guest's file systems were frozen. Absent in backups of 0.3.2. */
  wasFrozen: z.boolean().optional(),
  /**
   * `sizeBytes` and `sha256` refer to the unencrypted disk. `key` is the disk's encryption key, wrapped with the
   * cluster key, or null if the disk is not encrypted.
   */
  disks: z.array(
    z.object({
      sizeBytes: z.number().int().min(0),
      virtualBytes: z.number().int().positive(),
      sha256: z.string().max(64),
      key: z.object({ keyId: z.string(), wrapped: z.string() }).nullable(),
    }),
  ),
});
export type VmBackupManifest = z.infer<typeof VmBackupManifestSchema>;

const VmBackupRecordSchema = VmBackupManifestSchema.extend({
  /** `taking` means that the backup is being created. Only a backup in the phase `kept` is complete and usable. */
  phase: z.enum(['taking', 'kept', 'deleting']),
  place: z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('node'), node: z.string(), pool: PoolLocationSchema }),
    z.object({ kind: z.literal('object-store'), bucket: z.string() }),
  ]),
  proof: VerificationSchema.nullable(),
  /** The record was created from a manifest without a valid signature, so any of its fields can be forged. */
  isUnauthenticated: z.boolean().optional(),
  /**
   * The job that is using the backup, and its temporary volumes (`scratch`). Once that job has ended, any other job may
   * delete those volumes.
   */
  work: z
    .object({ jobId: z.string(), scratch: z.object({ node: z.string(), volumes: z.array(VolumeSchema) }).nullable() })
    .nullable(),
});
export type VmBackupRecord = z.infer<typeof VmBackupRecordSchema>;
export const vmBackupCodec = createCodec(VmBackupRecordSchema);

/** The condition in a VM's status that says whether the VM's latest backup job succeeded. */
export const BACKED_UP_CONDITION = 'BackedUp';

/** Creates the store of VM backup records. */
export const createVmBackupsStore = (etcd: RecordsEtcd) =>
  createRecordStore(etcd, { schema: VmBackupRecordSchema, kind: 'compute/vm-backups' });
export type VmBackupsStore = ReturnType<typeof createVmBackupsStore>;

/** Returns the entries of a per-disk list that belong to the VM's disks, without the firmware and the seed. */
export const selectDiskEntries = <T>({ vm }: Pick<VmBackupRecord, 'vm'>, entries: readonly T[]): readonly T[] =>
  entries.slice(0, entries.length - (vm.firmwareVolumes?.length ?? 0) - (vm.includesSeed ? 1 : 0));

/** Returns the entries of a per-disk list that belong to the VM's UEFI variables and TPM state. */
export const selectFirmwareEntries = <T>(
  record: Pick<VmBackupRecord, 'vm'>,
  entries: readonly T[],
): { readonly [Kind in FirmwareVolumeKind]?: T | undefined } => {
  const first = selectDiskEntries(record, entries).length;
  return Object.fromEntries((record.vm.firmwareVolumes ?? []).map((kind, index) => [kind, entries[first + index]]));
};

type BackupRef = Pick<VmBackupRecord, 'fence' | 'id'>;
/** Returns the name of one file of a backup. */
export const backupFileName = ({ id, fence }: BackupRef, part: string): string => `backup-${id}-${fence}-${part}`;
/** Returns the name of a backup's manifest file. */
export const manifestFileName = (record: BackupRef): string => backupFileName(record, 'manifest.json');
/** Returns the file name of the backup's disk at this index. */
export const diskFileName = (record: BackupRef, index: number): string => backupFileName(record, `disk${index}.qcow2`);
/** Returns the names of all files of a backup, with the manifest first. */
export const listBackupFiles = (record: VmBackupRecord): readonly string[] => [
  manifestFileName(record),
  ...record.disks.map((_, index) => diskFileName(record, index)),
];
