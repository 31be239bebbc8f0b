/** Records of the backups of machines, by the id of the job that took each. A record is there before its first byte, and goes after its last. */
import { JobIdSchema } from '@quorate/core/api/jobs';
import { ComputeNameSchema, PoolPlaceSchema, VmSpecSchema, VolumeSchema } from '@quorate/core/compute/vm';
import { z } from 'zod';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { recordsOf } from '../pools/store';

/** The result of a boot test, with the field names that 0.3.2 stores. The API calls it `verification`. */
const VmBackupProofSchema = z.object({
  at: z.string(),
  isGood: z.boolean(),
  words: z.string(),
  consoleText: z.string(),
});
export type VmBackupProof = z.infer<typeof VmBackupProofSchema>;

/** What a backup is. It also lies beside the disks, so that it can be found without a record. */
export const VmBackupManifestSchema = z.object({
  v: z.literal(1),
  id: JobIdSchema,
  /** Of the attempt that took it: part of the names of its files, so that no two attempts meet. */
  fence: z.string().regex(/^\d{1,20}$/),
  vm: VmSpecSchema.pick({ id: true, name: true, cpus: true, memoryBytes: true }).extend({
    networks: z.array(ComputeNameSchema),
    hasSeed: z.boolean(),
    /** The last entry of `disks` is the cloud-init seed. A VM that has never booted has its user only there. */
    includesSeed: z.boolean().optional(),
  }),
  takenAtMs: z
    .number()
    .min(0)
    .max(2 ** 47),
  takenBy: z.string().max(256),
  wasRunning: z.boolean(),
  /** `sizeBytes` and `sha256`: before sealing. `key`: that it is sealed with, itself sealed with the cluster key. */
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

const RowSchema = VmBackupManifestSchema.extend({
  /** Only one that is `kept` is a backup. */
  phase: z.enum(['taking', 'kept', 'deleting']),
  place: z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('node'), node: z.string(), pool: PoolPlaceSchema }),
    z.object({ kind: z.literal('object-store'), bucket: z.string() }),
  ]),
  proof: VmBackupProofSchema.nullable(),
  /** The record was created from a manifest without a valid signature, so any of its fields can be forged. */
  isUnauthenticated: z.boolean().optional(),
  /** The job that works on it, and what that has put on a node for the while. When the job is over, any other may clear that away. */
  work: z
    .object({ jobId: z.string(), scratch: z.object({ node: z.string(), volumes: z.array(VolumeSchema) }).nullable() })
    .nullable(),
});
export type VmBackupRow = z.infer<typeof RowSchema>;
export const vmBackupCodec = createCodec(RowSchema);

export const createVmBackupsStore = (etcd: RecordsEtcd) =>
  recordsOf(etcd, { schema: RowSchema, kind: 'compute/vm-backups' });
export type VmBackupsStore = ReturnType<typeof createVmBackupsStore>;

/** Returns the entries of a per-disk list that belong to the VM's disks, without the entry of the seed. */
export const withoutSeed = <T>({ vm }: Pick<VmBackupRow, 'vm'>, entries: readonly T[]): readonly T[] =>
  vm.includesSeed ? entries.slice(0, -1) : entries;

type Named = Pick<VmBackupRow, 'fence' | 'id'>;
export const backupFileOf = ({ id, fence }: Named, part: string): string => `backup-${id}-${fence}-${part}`;
export const manifestFileOf = (row: Named): string => backupFileOf(row, 'manifest.json');
export const diskFileOf = (row: Named, index: number): string => backupFileOf(row, `disk${index}.qcow2`);
/** The manifest first. */
export const filesOf = (row: VmBackupRow): readonly string[] => [
  manifestFileOf(row),
  ...row.disks.map((_, index) => diskFileOf(row, index)),
];
