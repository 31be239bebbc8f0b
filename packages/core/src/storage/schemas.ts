/** The status of the replicated storage, and the parts of a plan for new disks. */

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';

export const CephReleaseSchema = z.object({
  version: z.string().describe('Such as "18.2.7". If the hosts differ, this is the oldest version.'),
  notice: z.string().nullable().describe('What it means that Ceph no longer supports this release. Null if it does.'),
  isAcknowledged: z.boolean(),
});
export type CephRelease = z.infer<typeof CephReleaseSchema>;

const RemovalRiskSchema = z.string().optional().describe('Why a removal would be rejected now, as a clause.');

const StorageDiskSchema = z.object({
  osd: z.number().int().describe('The number that Ceph has given to the disk.'),
  id: z.string().describe('The ID of the disk on its host, which is usually its serial number.'),
  state: z
    .enum(['up', 'down', 'incomplete', 'removing'])
    .describe('`incomplete` means that the disk has never started. The data of a `removing` disk is being moved.'),
  sizeBytes: z.number(),
  usedBytes: z.number().nullable(),
  latencyMs: z
    .number()
    .nullable()
    .default(null)
    .describe(
      'The mean time that a write took in the last seconds. It is 0 for an idle disk, and null if it is unknown.',
    ),
  removalRisk: RemovalRiskSchema,
});
export type StorageDisk = z.infer<typeof StorageDiskSchema>;

export const StorageCapacitySchema = z.object({
  usableBytes: z.number().describe('How much data fits before Ceph stops writes.'),
  safeBytes: z
    .number()
    .describe('How much data fits so that Ceph can still restore all copies after the worst single failure.'),
});
export type StorageCapacity = z.infer<typeof StorageCapacitySchema>;

export const StorageStatusSchema = z.object({
  state: z
    .enum(['disabled', 'incomplete', 'detached', 'lost', 'enabled'])
    .describe(
      '`incomplete` means that the set-up is running or has failed. `detached` means that hosts run Ceph, but that the cluster has no record of it or no storage pool for it, as after the restore of an older backup. `lost` means that the storage pool exists, but that no host has the files of its Ceph cluster.',
    ),
  pool: z.string().nullable().describe('The name of the storage pool.'),
  network: z.string().nullable().describe('The separate storage network, or null.'),
  health: z
    .enum(['healthy', 'rebalancing', 'degraded', 'stalled', 'unavailable', 'unknown'])
    .nullable()
    .describe(
      'While `rebalancing`, all data has three copies. While `degraded`, VMs work, but another failure may stop them. While `stalled`, VMs wait for their disks or a host cannot reach the pool. Null unless Ceph exists.',
    ),
  problems: z.array(
    z.object({
      severity: z.enum(['info', 'warning', 'critical']),
      message: z.string(),
      remedy: z.string(),
      steps: StepsSchema,
    }),
  ),
  needsKeyRotation: z.boolean().optional().describe('True if the task `storage.rotate-keys` should be started.'),
  isFull: z.boolean().optional().describe('True if Ceph has stopped writes, because the pool is full.'),
  capacity: StorageCapacitySchema.extend({
    usedBytes: z.number().nullable(),
    isReserveReleased: z.boolean(),
  }).nullable(),
  recovery: z
    .object({ percent: z.number(), remainingSeconds: z.number().nullable() })
    .nullable()
    .describe('While Ceph copies data, the share of copies that it no longer has to create or move.'),
  hosts: z.array(
    z.object({
      name: z.string(),
      isOnline: z.boolean(),
      monitor: z.enum(['up', 'down']).nullable(),
      disks: z.array(StorageDiskSchema),
      removalRisk: RemovalRiskSchema,
    }),
  ),
  release: CephReleaseSchema.nullable(),
  isStale: z
    .boolean()
    .optional()
    .describe('True if Ceph has not responded in time. The values are then up to 90 seconds old.'),
  taskId: z.string().nullable().describe('The latest operation that enabled the storage or added disks.'),
});
export type StorageStatus = z.infer<typeof StorageStatusSchema>;

export const CandidateDiskSchema = z.object({
  host: z.string(),
  id: z.string(),
  path: z.string(),
  model: z.string().nullable(),
  sizeBytes: z.number(),
  isRotational: z.boolean(),
  contents: z.array(z.string()).describe('What the erase would destroy.'),
  fingerprint: z.string(),
});
export type CandidateDisk = z.infer<typeof CandidateDiskSchema>;
